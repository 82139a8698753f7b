//! Names with slashes, long names, pages of lists, and the description.

use super::{ANN, Served, alone, number, start_node};
use quorate::lease::{Config, Table};
use quorate::limits::Limits;
use quorate_host::service::lease::page;
use quorate_kit::PATIENCE;
use quorate_tokio::{GroupId, Handle};
use serde_json::{Value, json};

async fn scopes(group: &Served, query: &str) -> Vec<String> {
    let (_, body) = group.get(&format!("/v1/leases?{query}")).await;
    let leases: Vec<Value> = serde_json::from_str(&body).expect(&body);
    leases.iter().map(|lease| lease["scope"].as_str().unwrap().to_owned()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_may_have_slashes() {
    let group = Served::start().await;
    let (_, body) = group.ask("PUT /v1/leases/db/eu/1", "", &format!("\u{feff}{ANN}")).await;
    let renew = json!({ "token": number(&body, "token") }).to_string();
    for path in ["db/eu/1/renew", "db%2Feu%2F1/renew"] {
        assert_eq!(group.ask(&format!("POST /v1/leases/{path}"), "", &renew).await.0, 200);
    }
    for path in ["renew", "db%2Frenew"] {
        assert_eq!(group.ask(&format!("PUT /v1/leases/{path}"), "", ANN).await.0, 200);
    }
    assert_eq!(scopes(&group, "").await, ["db/eu/1", "db/renew", "renew"]);
    for element in ["a b", "c", "d"] {
        let body = json!({ "element": element }).to_string();
        assert_eq!(group.ask("POST /v1/data/eu/set/elements", "", &body).await.0, 200);
    }
    assert_eq!(group.ask("DELETE /v1/data/eu/set/elements?element=a%20b", "", "").await.0, 200);
    assert_eq!(group.ask("DELETE /v1/data/eu/set/elements", "", r#"{"element":"c"}"#).await.0, 200);
    assert!(group.get("/v1/data/eu%2Fset").await.1.contains(r#""elements":["d"]"#));
}

#[tokio::test(flavor = "multi_thread")]
async fn long_names_are_repeated_in_answers_and_found_by_long_prefixes() {
    let group = Served::start().await;
    let (scope, holder) = ("n".repeat(255), "h".repeat(100));
    let body = json!({ "holder": holder, "duration_ms": 60_000 }).to_string();
    let (code, grant) = group.ask(&format!("PUT /v1/leases/{scope}"), "", &body).await;
    assert!(code == 200 && grant.contains(&scope) && grant.contains(&holder), "{grant}");
    let (code, refusal) = group.ask(&format!("PUT /v1/leases/{scope}"), "", &body).await;
    assert!(code == 409 && refusal.contains(&holder), "{refusal}");
    assert!(group.get(&format!("/v1/leases/{scope}")).await.1.contains(&scope));
    for other in [&scope[..40], &scope[..26], &format!("{}~", &scope[..24])] {
        assert_eq!(group.ask(&format!("PUT /v1/leases/{other}"), "", ANN).await.0, 200);
    }
    let prefix = format!("prefix={}", &scope[..30]);
    let found = scopes(&group, &prefix).await;
    assert!(found.len() == 2 && found[0] == scope[..40] && found[1].len() == 47, "{found:?}");
    assert_eq!(scopes(&group, &format!("{prefix}&limit=1&after={}", found[0])).await, found[1..]);
    let count = format!("POST /v1/data/{scope}/count");
    assert_eq!(group.ask(&count, "", r#"{"amount": 1}"#).await.0, 200);
    for list in ["leases", "data"] {
        let answer = group.exchange(&format!("GET /v1/{list}?prefix={scope}"), "", "").await;
        assert!(answer.contains("uncertain-matches: 1") && answer.contains(&found[1]), "{answer}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn leases_are_listed_in_pages_that_the_node_makes() {
    let group = Served::start().await;
    for scope in ["a", "db/1", "db/2", "db/3", "z"] {
        assert_eq!(group.ask(&format!("PUT /v1/leases/{scope}"), "", ANN).await.0, 200);
    }
    assert_eq!(scopes(&group, "prefix=db/&limit=2").await, ["db/1", "db/2"]);
    assert_eq!(scopes(&group, "prefix=db/&limit=2&after=db/2").await, ["db/3"]);
    assert_eq!(scopes(&group, "after=db/2").await, ["db/3", "z"]);
    assert!(scopes(&group, "limit=2&after=z").await.is_empty());
    let handle = Handle::<Table>::new(&group.nodes.addresses(), GroupId::new(1), PATIENCE).unwrap();
    for (prefix, count) in [("db/", 2), ("none", 0)] {
        let answer = handle.read(page::query(prefix, None, 2)).await.unwrap();
        assert_eq!(page::leases_in(answer).map(|it| it.len()), Some(count));
    }
    // A table that is asked directly answers as a node that does not know pages.
    use quorate_host::service::Service as _;
    let unknown = quorate_host::service::lease::table().answer(&page::query("", None, 2));
    assert_eq!(page::leases_in(unknown), None);
    let changes: Value = serde_json::from_str(&group.get("/changes?after=0").await.1).unwrap();
    assert_eq!(changes["changes"][0]["scope"], "z");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_page_gets_the_latest_changes_also_after_a_gap() {
    let limits = Limits { lease_events: 10, ..Limits::default() };
    let group = Served::beside(start_node(alone(), Table::new(Config::default(), limits))).await;
    for number in 0..12 {
        assert_eq!(group.ask(&format!("PUT /v1/leases/{number}"), "", ANN).await.0, 200);
    }
    let changes = async |after: &str| -> Value {
        serde_json::from_str(&group.get(&format!("/changes?after={after}")).await.1).unwrap()
    };
    for after in ["0", "1000", "12@0000000000000007"] {
        let found = changes(after).await;
        assert!(found["forgotten"] == true && found["changes"][0]["scope"] == "11", "{found}");
        let later = changes(found["cursor"].as_str().unwrap()).await;
        assert!(later["forgotten"] == false && later["changes"] == json!([]), "{later}");
    }
}

#[test]
fn the_description_has_wide_integers_every_error_and_no_body_of_a_delete() {
    fn check(value: &Value) {
        assert!(value["type"] != "integer" || value["format"] == "int64", "{value}");
        assert!(value["delete"]["requestBody"].is_null(), "{value}");
        value.as_object().into_iter().flat_map(|it| it.values()).for_each(check);
        value.as_array().into_iter().flatten().for_each(check);
    }
    let description: Value = serde_json::from_str(include_str!("../../src/openapi.json")).unwrap();
    check(&description);
    let words = &description["components"]["schemas"]["Refusal"]["properties"]["error"]["enum"];
    let mut found = 0;
    for file in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/src")).unwrap() {
        let file = file.unwrap().path();
        if ["node.rs", "metrics.rs", "council.rs"].iter().any(|it| file.ends_with(it)) {
            continue; // Their paths are not under `/v1`.
        }
        let text = std::fs::read_to_string(file).unwrap_or_default();
        for call in ["Refusal::new(", "Refusal::unavailable("].map(|it| text.split(it).skip(1)) {
            for word in call.filter_map(|rest| rest.split('"').nth(1)) {
                assert!(words.as_array().unwrap().contains(&json!(word)), "{word}");
                found += 1;
            }
        }
    }
    assert!(found > 10);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "it takes half a minute, and 1 GB of memory"]
async fn a_million_leases_are_listed_in_pages() {
    use quorate::id::{EntryId, Index, Term};
    use quorate::lease::{Command, Name};
    use quorate::{Position, StateMachine, hlc::Stamp, time::Span};

    let (mut table, name) = (super::table(), |number: u64| format!("lease-{number:07}"));
    let stamp =
        Stamp::at_millis(quorate_host::clock::Clock::default().now().wall.unwrap().as_millis());
    assert!(table.resize(1_000_000));
    for number in 1..=1_000_000 {
        let (scope, entry) =
            (Name::new(&name(number)).unwrap(), EntryId::new(Term::new(1), Index::new(number)));
        table.apply(
            Position { entry, stamp },
            &Command::Acquire { scope, holder: scope, duration: Span::secs(3_600) },
        );
    }
    let group = Served::beside(start_node(alone(), table)).await;
    let mut after = name(0);
    for first in (1..=1_000_000).step_by(10_000) {
        let page = scopes(&group, &format!("limit=10000&after={after}")).await;
        assert!(page.into_iter().eq((first..first + 10_000).map(name)));
        after = name(first + 9_999);
    }
    assert!(scopes(&group, &format!("limit=10000&after={after}")).await.is_empty());
}
