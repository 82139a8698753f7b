//! The configuration file of a member of a Byzantine group.

use super::{Wrong, address, check_address, read_address, read_file, refused, values, wrong};
use crate::signing::{PublicKey, Roll, RollError};
use crate::sorted::{SortedMap, SortedSet};
use crate::text::tidy;
use quorate::id::{ClientId, GroupId, Members, Slot};
use quorate::pbft::{self, Scope, Tolerance};
use quorate::quorum;
use quorate::time::Span;
use serde::Deserialize;
use std::fmt;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::path::{Path, PathBuf};
use toml::Spanned;

/// The configuration of a member.
#[derive(Clone, Debug)]
pub struct Config {
    /// The slot of this member.
    pub me: Slot,
    /// The address to listen on.
    pub listen: String,
    /// The data folder, which contains the member's key.
    pub data: PathBuf,
    /// The group.
    pub group: GroupId,
    /// The members.
    pub members: Vec<Member>,
    /// The clients. A request that a client sent before it was removed, or before its key was changed, may
    /// still be executed.
    pub clients: Vec<Client>,
    /// The request timeout: a request that waits longer makes the members change the view.
    pub timeout: Span,
    /// How long one primary leads while there are requests. `None` means without end.
    pub turn: Option<Span>,
    /// How many positions a primary orders at the same time.
    pub depth: u32,
    /// How many positions above the stable checkpoint are held. All members need the same value. A checkpoint
    /// follows after each quarter of the window.
    pub window: u32,
}

/// A member.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Member {
    /// Its slot.
    pub slot: u8,
    /// The address at which the others reach it.
    pub address: String,
    /// Its public key, 64 hexadecimal digits.
    pub key: String,
}

/// A client.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Client {
    /// Its number.
    pub id: u64,
    /// Its public key, 64 hexadecimal digits.
    pub key: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct File {
    pub(super) node: Node,
    #[serde(default)]
    pub(super) group: Group,
    pub(super) member: Vec<Spanned<MemberTable>>,
    #[serde(default)]
    pub(super) client: Vec<Spanned<ClientTable>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Node {
    #[serde(deserialize_with = "values::placed")]
    pub(super) slot: Spanned<u8>,
    pub(super) listen: String,
    pub(super) data: Spanned<PathBuf>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct MemberTable {
    #[serde(deserialize_with = "values::number")]
    pub(super) slot: u8,
    pub(super) address: Spanned<String>,
    pub(super) key: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ClientTable {
    #[serde(deserialize_with = "values::number")]
    pub(super) id: u64,
    pub(super) key: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Group {
    #[serde(deserialize_with = "values::number")]
    pub(super) id: u64,
    #[serde(deserialize_with = "values::number")]
    pub(super) request_timeout_ms: u64,
    /// The default is 60 times the request timeout. Zero means without end.
    #[serde(deserialize_with = "values::optional")]
    pub(super) primary_turn_ms: Option<Spanned<u64>>,
    #[serde(deserialize_with = "values::number")]
    pub(super) depth: u32,
    #[serde(deserialize_with = "values::number")]
    pub(super) window: u32,
}

impl Default for Group {
    fn default() -> Self {
        Self { id: 1, request_timeout_ms: 1_000, primary_turn_ms: None, depth: 8, window: 256 }
    }
}

/// What is wrong in a configuration file, in one line.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConfigError(pub String);

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for ConfigError {}

impl Config {
    /// Reads a configuration file. Relative paths in it start at its folder.
    ///
    /// # Errors
    /// [`ConfigError`].
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        let (_, text) = read_file(path).map_err(|error| ConfigError(error.to_string()))?;
        let folder = path.parent().unwrap_or(Path::new("."));
        Self::parse(&text, folder)
            .map_err(|error| ConfigError(format!("{}: {error}", path.display())))
    }

    /// Reads a configuration from a text.
    ///
    /// # Errors
    /// [`ConfigError`].
    pub fn parse(text: &str, folder: &Path) -> Result<Self, ConfigError> {
        let text = tidy(text);
        read(&text, folder).map_err(|wrong| {
            let error = wrong.located("", &text);
            ConfigError(format!("line {}: {}", error.line.unwrap_or(1), error.what))
        })
    }

    /// Checks everything that does not depend on a file.
    pub(crate) fn check(&self) -> Result<(), ConfigError> {
        self.check_parts().map_err(|(_, what)| ConfigError(what))
    }

    fn check_parts(&self) -> Result<(), (Part, String)> {
        let slots = self.slots();
        let in_node = |what: String| (Part::Node, what);
        if slots.len() != self.members.len() {
            let before = |place| self.members.iter().take(place).map(|it| Slot::new(it.slot));
            let is_wrong = |place: &usize| {
                before(place.saturating_add(1)).collect::<Members>().len() <= *place
            };
            let place = (0..self.members.len()).find(is_wrong).unwrap_or_default();
            let what = "two members have one slot, or one is beyond 31; give each its own";
            return Err((Part::Member(place), what.to_owned()));
        }
        if !slots.contains(self.me) {
            let what = format!("slot {} is no member's; list this node too", self.me);
            return Err(in_node(what));
        }
        if quorum::liars(slots.len()) == 0 {
            let count = slots.len();
            let what = "members tolerate no liar: a Byzantine group has at least four";
            return Err(in_node(format!("{count} {what}")));
        }
        self.check_addresses()?;
        self.check_keys()?;
        self.machine(0).check().map_err(|error| in_node(error.to_string()))
    }

    /// Checks the addresses of the members. Two members cannot listen on one.
    fn check_addresses(&self) -> Result<(), (Part, String)> {
        let mut known = SortedMap::new();
        for (place, Member { slot, address, .. }) in self.members.iter().enumerate() {
            let wrong = |what| (Part::Member(place), what);
            check_address(address).map_err(|why| wrong(format!("member {slot}: {why}")))?;
            if let Some(other) = known.insert(address, slot) {
                return Err(wrong(format!(
                    "members {other} and {slot} have one address, {address}; give each its own"
                )));
            }
        }
        Ok(())
    }

    /// Checks the keys, and names the member or client whose key is invalid.
    fn check_keys(&self) -> Result<(), (Part, String)> {
        let members = self.members.iter().enumerate();
        let members = members
            .map(|(place, it)| (Part::Member(place), format!("member {}", it.slot), &it.key));
        let clients = self.clients.iter().enumerate();
        let clients =
            clients.map(|(place, it)| (Part::Client(place), format!("client {}", it.id), &it.key));
        for (part, whose, key) in members.chain(clients) {
            check_key(key).map_err(|what| (part, format!("{whose}: {what}")))?;
        }
        let mut names = SortedSet::new();
        if let Some(place) = self.clients.iter().position(|it| !names.insert(it.id)) {
            let id = self.clients.get(place).map_or(0, |it| it.id);
            return Err((Part::Client(place), format!("client {id} is listed twice; remove one")));
        }
        let mut keys = SortedSet::new();
        let shared =
            self.members.iter().position(|it| !keys.insert(it.key.parse::<PublicKey>().ok()));
        let part = shared.map_or(Part::Node, Part::Member);
        self.roll().map(drop).map_err(|error| (part, error.to_string()))
    }

    fn slots(&self) -> Members {
        self.members.iter().map(|it| Slot::new(it.slot)).collect()
    }

    /// The keys of all members and clients.
    ///
    /// # Errors
    /// [`RollError`] if a key is invalid, or if two members have the same.
    pub fn roll(&self) -> Result<Roll, RollError> {
        let key = |text: &str| text.parse::<PublicKey>().unwrap_or(PublicKey::new([0; 32]));
        let members: Vec<_> =
            self.members.iter().map(|it| (Slot::new(it.slot), key(&it.key))).collect();
        let roll = Roll::new(&members)?;
        self.clients.iter().try_fold(roll, |roll, client| {
            roll.with_client(ClientId::new(client.id), key(&client.key))
        })
    }

    /// What all signatures of the group are bound to.
    #[must_use]
    pub fn scope(&self, roll: &Roll) -> Scope {
        roll.scope(self.group, 1, 0)
    }

    /// The configuration of the PBFT machine, for this boot number.
    #[must_use]
    pub fn machine(&self, boot: u64) -> pbft::Config {
        let mut machine = pbft::Config::lan(self.me, self.slots(), boot);
        machine.tolerance = Tolerance::Liars;
        (machine.timeout, machine.turn) = (self.timeout, self.turn);
        machine.resend = self.timeout.divided(10);
        (machine.slots, machine.interval) = (self.window, self.window / 4);
        machine
    }

    /// The address of a member.
    #[must_use]
    pub fn address(&self, slot: Slot) -> Option<&str> {
        let it = self.members.iter().find(|it| it.slot == slot.number());
        it.map(|it| it.address.as_str())
    }

    /// A random number that others cannot guess.
    pub(crate) fn salt(&self) -> u64 {
        RandomState::new().build_hasher().finish()
    }
}

/// The part of a configuration that is wrong.
enum Part {
    Node,
    /// The member or client at this place in its list.
    Member(usize),
    Client(usize),
}

fn read(text: &str, folder: &Path) -> Result<Config, Wrong> {
    of_tables(&toml::from_str(text).map_err(|error| refused(text, &error))?, folder)
}

/// Checks the tables, which come from a file or from code.
pub(super) fn of_tables(file: &File, folder: &Path) -> Result<Config, Wrong> {
    let Node { slot, listen, data } = &file.node;
    let timeout = Span::millis(file.group.request_timeout_ms);
    let member = |it: &Spanned<MemberTable>| {
        let MemberTable { slot, address, key } = it.get_ref();
        Ok(Member { slot: *slot, address: read_address(address)?, key: one_spelling(key) })
    };
    let client = |it: &Spanned<ClientTable>| {
        let ClientTable { id, key } = it.get_ref();
        Client { id: *id, key: one_spelling(key) }
    };
    let config = Config {
        me: Slot::new(*slot.get_ref()),
        // Port 0 stands for any free port, which `address` refuses.
        listen: address(listen).unwrap_or_else(|_| listen.clone()),
        data: values::data_folder(data.get_ref(), folder).map_err(|what| wrong(data, what))?,
        group: GroupId::new(file.group.id),
        members: file.member.iter().map(member).collect::<Result<_, _>>()?,
        clients: file.client.iter().map(client).collect(),
        timeout,
        turn: match file.group.primary_turn_ms.clone().map(Spanned::into_inner) {
            None => Some(timeout.times(60)),
            Some(0) => None,
            Some(millis) => Some(Span::millis(millis)),
        },
        depth: file.group.depth,
        window: file.group.window,
    };
    let Err((part, what)) = config.check_parts() else { return Ok(config) };
    let table = match part {
        Part::Node => None,
        Part::Member(place) => file.member.get(place).map(Spanned::span),
        Part::Client(place) => file.client.get(place).map(Spanned::span),
    };
    Err(wrong(&Spanned::new(table.unwrap_or(slot.span()), ()), what))
}

/// A public key without what people type around it. A text that is no key stays as it is.
fn one_spelling(key: &str) -> String {
    key.parse::<PublicKey>().map_or_else(|_| key.to_owned(), |key| key.to_string())
}

/// Checks that a text is a public key that can be used.
pub(crate) fn check_key(text: &str) -> Result<(), String> {
    let key = text.parse::<PublicKey>().map_err(|error| error.to_string())?;
    Roll::new(&[(Slot::new(0), key)]).map(drop).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::signing::Keys;

    /// A valid file with four members.
    fn good() -> String {
        let mut text =
            "[node]\nslot = 1\nlisten = \"127.0.0.1:0\"\ndata = \"data\"\n[group]\nwindow = 16\n"
                .to_owned();
        for slot in 0..4 {
            let key = Keys::from_seed(&[slot; 32]).public();
            text +=
                &format!("[[member]]\nslot = {slot}\naddress = \"h:710{slot}\"\nkey = \"{key}\"\n");
        }
        text
    }

    fn parse(text: &str) -> Result<String, String> {
        let config = Config::parse(text, Path::new("/etc/q"));
        config.map(|it| format!("{it:?}")).map_err(|error| error.to_string())
    }

    #[test]
    fn a_file_is_read_as_it_is_meant() {
        let good = good();
        let expected = parse(&good);
        assert!(expected.is_ok(), "{expected:?}");
        for (from, to) in [
            (" = ", "\u{a0}=\u{a0}"),
            ("\n", " \u{a0}\u{200b}\r\n"),
            ("slot", "Slot"),
            ("slot = 1", "slot = \"1\""),
            ("window = 16", "window = “16”"),
            ("\"h:7101\"", "“H:07101 ”"),
            ("key = \"", "key = \" "),
        ] {
            let text = good.replace(from, to);
            assert_ne!(text, good, "{from}");
            assert_eq!(parse(&text), expected, "{text}");
        }
    }

    #[test]
    fn a_wrong_value_is_refused_with_its_line() {
        let good = good();
        for (from, to, expected) in [
            ("h:7101", "h", "line 13: `h` has no port; write HOST:PORT, such as h:7001"),
            ("key = \"", "key = \"x", "line 7: member 0: a public key has 64 hexadecimal digits"),
            (
                "h:7101",
                "H:7100",
                "line 11: members 0 and 1 have one address, h:7100; give each its own",
            ),
        ] {
            assert_eq!(parse(&good.replacen(from, to, 1)), Err(expected.to_owned()));
        }
        assert!(parse("").unwrap_err().starts_with("line 1: the file is empty; "));
    }
}
