//! What a handle says about a request to change the members of a Raft group.

use quorate::id::NodeId;
use quorate_host::client::session::{Failure, Heard, Trouble, answer_to};
use quorate_host::client::{admin, group};
use quorate_host::config::GroupSetup;
use quorate_host::wire::frame::Error::Closed;
use quorate_host::wire::protocol::{Reply, ReplyBody};
use std::io::ErrorKind::ConnectionRefused;
use std::time::Duration;

#[test]
fn a_handle_does_not_say_that_a_change_had_no_effect_if_a_node_may_have_taken_it() {
    let setup = GroupSetup::new().member(1, "host:1").member(2, "host:2");
    let router = group::Router::connect(&setup, None).unwrap();
    let reply = |body| Heard::Reply(Reply::<(), ()> { number: 1, body });
    for (heard, is_unknown) in [
        (reply(ReplyBody::Unknown), true),
        (Heard::Nothing, true),
        (Heard::Lost(Trouble::lost(&Closed)), true),
        (reply(ReplyBody::NotLeader { leader: None }), false),
        (Heard::NotReached(Trouble::unreachable(&ConnectionRefused.into())), false),
    ] {
        let mut removal = router.remove_member(NodeId::new(2)).unwrap();
        let group::Next::Request(mut request) = removal.next(Duration::ZERO) else { panic!() };
        request.hear(answer_to(heard, "host:1", Duration::ZERO));
        let admin::Next::Done(outcome) = request.next(group::WITHIN) else { panic!() };
        removal.hear_reply(outcome);
        let group::Next::Done(Err(failure)) = removal.next(group::WITHIN) else { panic!() };
        assert_eq!(matches!(failure, Failure::Unknown { .. }), is_unknown, "{failure}");
    }
}
