//! A group whose members are far apart.

use crate::files::{hybrid_file, parse_hybrid};
use quorate::id::ClientId;
use quorate::lease::Response;
use quorate::replica;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use quorate_kit::Kind::Raft;
use quorate_kit::Plan;
use quorate_kit::simulated::peers::acquire;
use quorate_kit::simulated::{GROUP, World};
use std::time::Duration;

const CLIENTS: u64 = 4_096;

#[test]
fn with_a_round_trip_of_100_ms_4096_clients_commit_15000_commands_a_second() {
    // The preset for a WAN has this timeout.
    let mut world =
        World::new(Plan::of(Raft).with(|it| it.election_timeout(Duration::from_secs(1))));
    world.delay_ms = 50;
    world.start_founders();
    world.pass(8_000);
    // The clients are beside the leader. Each sends its next command when it has the answer to the last one.
    let ends = Vec::from_iter((0..16).map(|_| world.client(world.leader())));
    let send = |number: u64| {
        let (client, sequence) = (ClientId::new(1 + number % CLIENTS), number / CLIENTS);
        let request = match sequence {
            0 => replica::Request::Open { client },
            _ => replica::Request::Command { client, sequence, command: acquire(number % CLIENTS) },
        };
        let end = &ends[(number % 16) as usize];
        end.send(
            Kind::Request,
            GROUP,
            &Request::<_, ()> { number: number + 1, ask: Ask::Submit(request) },
        );
    };
    (0..CLIENTS).for_each(send);
    let mut answered = 0;
    for millis in 0..2_000 {
        world.pass(1);
        for bytes in ends.iter().flat_map(|end| std::iter::from_fn(|| end.frame())) {
            let reply: Reply<Response, ()> = frame::value_of(&bytes, Kind::Reply, GROUP).unwrap();
            assert!(matches!(reply.body, ReplyBody::Opened | ReplyBody::Done(_)), "{reply:?}");
            answered += u64::from(millis >= 1_000);
            send(reply.number - 1 + CLIENTS);
        }
    }
    println!("{answered} commands in a second");
    assert!((15_000..=CLIENTS * 10).contains(&answered), "{answered}");
}

#[test]
fn the_preset_for_a_wan_gives_the_council_more_time() {
    let timeouts = ["preset = 'lan'", "preset = 'wan'", "preset = 'wan'\nrequest_timeout_ms = 700"]
        .map(|it| {
            let file = hybrid_file(1, 4).replace("tolerates", &format!("{it}\ntolerates"));
            parse_hybrid(&file).council.timeout.as_millis()
        });
    assert_eq!(timeouts, [1_000, 3_000, 700]);
}
