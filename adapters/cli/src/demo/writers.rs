//! Clients that change a counter, a set and texts, also without a quorum, and record which changes were acknowledged.

use super::clients::PATIENCE;
use super::nodes::GROUP;
use quorate::data::{Command, Response, Text};
use quorate::lease::{Name, Table};
use quorate_host::service::data::{Beside, Entry};
use quorate_host::service::either::Extended;
use quorate_host::sorted::{SortedMap, SortedSet};
use quorate_std::client::{Client, Failure};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// The name whose counter and set all clients change.
pub(super) const SHARED: &str = "visits";
/// The pause between two changes of a client, unless the group is merging.
const PAUSE: Duration = Duration::from_millis(20);

/// The changes that clients have sent.
#[derive(Clone, Debug, Default)]
pub(super) struct Written {
    /// The sum of all acknowledged additions to the counter.
    pub(super) sum: i64,
    /// The acknowledged elements of the set.
    pub(super) elements: SortedSet<Text>,
    /// The last acknowledged text of each name.
    pub(super) texts: SortedMap<Name, Text>,
    /// Additions that may have taken effect or not.
    unsure_amounts: Vec<i64>,
    /// Elements and texts that may have been written or not.
    unsure: SortedSet<Text>,
}

impl Written {
    /// How many changes have no known outcome.
    pub(super) fn unsure(&self) -> usize {
        self.unsure_amounts.len() + self.unsure.len()
    }

    fn acknowledged(&mut self, command: Command) {
        match command {
            Command::Add { amount, .. } => self.sum += amount,
            Command::Insert { element, .. } => drop(self.elements.insert(element)),
            Command::Write { name, text } => drop(self.texts.insert(name, text)),
            _ => {}
        }
    }

    fn lost_sight_of(&mut self, command: Command) {
        match command {
            Command::Add { amount, .. } => self.unsure_amounts.push(amount),
            Command::Insert { element: text, .. } | Command::Write { text, .. } => {
                self.unsure.insert(text);
            }
            _ => {}
        }
    }

    /// What is wrong with the counter and the set that a node has at the end.
    pub(super) fn wrong_in(&self, found: &Entry) -> Option<String> {
        // Every sum that is possible, because each unsure addition counts once or not at all.
        let mut sums = SortedSet::from([self.sum]);
        for amount in &self.unsure_amounts {
            sums.extend(sums.clone().into_iter().map(|sum| sum + amount));
        }
        if !sums.contains(&found.count) {
            let (count, sum, unsure) = (found.count, self.sum, &self.unsure_amounts);
            return Some(format!(
                "the counter is {count}; the acknowledged additions make {sum}, those without an outcome are {unsure:?}"
            ));
        }
        let elements: SortedSet<_> = found.elements.iter().cloned().collect();
        if let Some(lost) = self.elements.difference(&elements).next() {
            return Some(format!("the acknowledged element {lost} is not in the set"));
        }
        let is_known = |it: &&Text| self.elements.contains(it) || self.unsure.contains(it);
        if let Some(strange) = elements.iter().find(|it| !is_known(it)) {
            return Some(format!("the set contains {strange}, which no client has added"));
        }
        (elements.len() < found.elements.len()).then(|| "the set has an element twice".to_owned())
    }

    /// What is wrong with the text of a name that a node has at the end.
    pub(super) fn wrong_text(&self, name: Name, found: &Entry) -> Option<String> {
        let (last, found) = (self.texts.get(&name), found.texts.last());
        let is_right = found == last || found.is_some_and(|it| self.unsure.contains(it));
        (!is_right).then(|| {
            format!("the text of {name} is {found:?}; the last acknowledged one is {last:?}")
        })
    }
}

/// The record that all clients share.
pub(super) type Record = Arc<Mutex<Written>>;

/// The clients of one side of the network: one adds to the counter, one to the set, and one writes a text.
pub(super) struct Writers {
    stop: Arc<AtomicBool>,
    pauses: Arc<AtomicBool>,
    acknowledged: Arc<AtomicU64>,
    threads: Vec<JoinHandle<()>>,
}

impl Writers {
    /// Starts the clients, with pauses between their changes or without. No two sides may have the same number.
    pub(super) fn start(side: usize, addresses: &[String], record: &Record, pauses: bool) -> Self {
        let pauses = Arc::new(AtomicBool::new(pauses));
        let stop = Arc::new(AtomicBool::new(false));
        let acknowledged = Arc::new(AtomicU64::new(0));
        let (shared, own) = (name(SHARED), name(&format!("text-{side}")));
        let add = move |round| {
            // The amounts differ, so that a lost addition does not look like an unsure one.
            let amount = (round * 367 + side as i64 * 101) % 997 + 1;
            Command::Add { name: shared, amount }
        };
        let insert = move |round| Command::Insert {
            name: shared,
            element: text(&format!("{side}/{round}")),
        };
        let write =
            move |round| Command::Write { name: own, text: text(&format!("{side}:{round}")) };
        let changes: [Box<dyn Fn(i64) -> Command + Send>; 3] =
            [Box::new(add), Box::new(insert), Box::new(write)];
        let start = |change: Box<dyn Fn(i64) -> Command + Send>| {
            let mut client = Client::new(addresses, GROUP, PATIENCE).ok()?;
            let (stop, record) = (Arc::clone(&stop), Arc::clone(record));
            let (acknowledged, pauses) = (Arc::clone(&acknowledged), Arc::clone(&pauses));
            Some(thread::spawn(move || {
                for round in 1.. {
                    if stop.load(Ordering::SeqCst) {
                        return;
                    }
                    let is_done = send(&mut client, change(round), &record);
                    acknowledged.fetch_add(u64::from(is_done), Ordering::SeqCst);
                    if !is_done || pauses.load(Ordering::SeqCst) {
                        thread::sleep(PAUSE);
                    }
                }
            }))
        };
        let threads = changes.into_iter().filter_map(start).collect();
        Self { stop, pauses, acknowledged, threads }
    }

    /// Lets the clients pause between their changes from now on.
    pub(super) fn slow_down(&self) {
        self.pauses.store(true, Ordering::SeqCst);
    }

    /// How many changes were acknowledged.
    pub(super) fn acknowledged(&self) -> u64 {
        self.acknowledged.load(Ordering::SeqCst)
    }

    /// Lets the clients end after their present request.
    pub(super) fn end(&self) {
        self.stop.store(true, Ordering::SeqCst);
    }

    /// Stops the clients.
    pub(super) fn stop(self) {
        self.end();
        self.threads.into_iter().for_each(|thread| drop(thread.join()));
    }
}

/// Sends a change, records its outcome, and returns whether it was acknowledged.
fn send(client: &mut Client<Beside<Table>>, command: Command, record: &Record) -> bool {
    let outcome = client.command_anyway(Extended::Second(command.clone()));
    let mut written = record.lock().unwrap_or_else(PoisonError::into_inner);
    match outcome {
        Ok((Extended::Second(Response::Count(_) | Response::Done), _)) => {
            written.acknowledged(command);
            true
        }
        Err(Failure::Unknown { .. }) => {
            written.lost_sight_of(command);
            false
        }
        // The change was refused, and had no effect.
        _ => false,
    }
}

pub(super) fn name(text: &str) -> Name {
    Name::new(text).expect("the demo's names are short enough")
}

fn text(text: &str) -> Text {
    Text::new(text).expect("the demo's texts are short enough")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(count: i64, elements: &[&str], texts: &[&str]) -> Entry {
        let all = |texts: &[&str]| texts.iter().map(|it| text(it)).collect();
        let mut entry = Entry::default();
        (entry.count, entry.elements, entry.texts) = (count, all(elements), all(texts));
        entry
    }

    #[test]
    fn a_lost_or_repeated_change_is_reported() {
        let (shared, mut written) = (name(SHARED), Written::default());
        for (amount, element) in [(5, "a"), (20, "b")] {
            written.acknowledged(Command::Add { name: shared, amount });
            written.acknowledged(Command::Insert { name: shared, element: text(element) });
            written.acknowledged(Command::Write { name: shared, text: text(element) });
        }
        let is_wrong = |written: &Written, count, elements| {
            written.wrong_in(&entry(count, elements, &[])).is_some()
        };
        assert!(!is_wrong(&written, 25, &["a", "b"]));
        assert!(is_wrong(&written, 20, &["a", "b"]) && is_wrong(&written, 45, &["a", "b"]));
        assert!(is_wrong(&written, 25, &["a"]) && is_wrong(&written, 25, &["a", "b", "c"]));
        assert!(is_wrong(&written, 25, &["a", "b", "b"]));
        let is_wrong_text =
            |written: &Written, texts| written.wrong_text(shared, &entry(0, &[], texts)).is_some();
        assert!(!is_wrong_text(&written, &["a", "b"]));
        assert!(is_wrong_text(&written, &["b", "a"]) && is_wrong_text(&written, &[]));

        written.lost_sight_of(Command::Add { name: shared, amount: 100 });
        written.lost_sight_of(Command::Insert { name: shared, element: text("c") });
        assert!(!is_wrong(&written, 25, &["a", "b", "c"]) && !is_wrong(&written, 125, &["a", "b"]));
        assert!(is_wrong(&written, 225, &["a", "b"]) && is_wrong(&written, 120, &["a", "b"]));
    }
}
