//! A hybrid group, its clients and its operator.

use crate::world::*;
use quorate::id::{ClientId, GroupId, NodeId};
use quorate::member::client::{Outcome, Request};
use quorate::member::{Config, Keys, Node};
use quorate::time::Span;
use quorate_member::{Builder, Client, Ed25519, Error, Serde};
use std::time::Duration;

const ANN: u64 = 101;
const OPERATOR: u64 = 102;

fn keys(id: u64) -> Ed25519 {
    Ed25519::from_seed(&[id as u8; 32])
}

pub(crate) fn hybrid_config() -> Config {
    let founders = (1..=4).map(|id| Node::new(NodeId::new(id)).with_key(keys(id).public()));
    Config::new(GroupId::new(1), founders)
        .for_streams()
        .with_election_timeout(Span::millis(500))
        .with_operator(keys(OPERATOR).public())
        .with_client(ClientId::new(101), keys(ANN).public())
}

#[test]
fn a_hybrid_group_uses_plain_tcp_only_if_it_is_told_to() {
    on_each_runtime(|runtime| {
        let group = Group::planned(runtime.clone(), 4);
        let config = hybrid_config();
        let member = |id, key| {
            Builder::hybrid(&config, NodeId::new(id), State::default(), keys(key))
                .on(runtime.clone())
        };
        let client = || {
            let builder = Client::<State>::builder(&config).on(runtime.clone());
            builder.with_timeout(Duration::from_secs(60))
        };
        let refused = member(1, 1).found(group.files(1), group.tcp());
        assert!(matches!(refused, Err(Error::Unauthenticated)));
        assert!(matches!(client().connect(group.tcp()), Err(Error::Unauthenticated)));
        let found =
            |id, key| member(id, key).trusting_the_network().found(group.files(id), group.tcp());
        fails_with(found(1, 2), "key");

        let members = [1, 2, 3, 4].map(|id| found(id, id).unwrap());
        let ann = client().with_keys([(ClientId::new(101), keys(ANN))]);
        let ann = ann.trusting_the_network().connect(group.tcp()).unwrap();
        assert_eq!(*ann.propose(Serde(7)).wait().unwrap(), 1);
        assert_eq!(*ann.propose_critical(Serde(8)).wait().unwrap(), 2);
        assert!(!members[1].backup().wait().unwrap().is_empty());

        let add = Request::Add(NodeId::new(5), keys(5).public());
        assert!(matches!(members[0].remove(NodeId::new(4)).wait(), Err(Error::NeedsOperator)));
        assert!(matches!(ann.ask(add.clone()).wait(), Err(Error::NeedsKeys)));
        let fifth = member(5, 5).trusting_the_network().join(group.files(5), group.tcp()).unwrap();
        let operator = client().as_operator(keys(OPERATOR)).trusting_the_network();
        let outcome = operator.connect(group.tcp()).unwrap().ask(add).wait().unwrap();
        assert!(matches!(outcome, Outcome::Changed), "{outcome:?}");
        until("its state", || fifth.inspect(|it| it.state().0.0 == [7, 8]).wait().unwrap());
    });
}
