//! The clients in a node's file, beside those that the group [lists](Clients): what the member offers, and where they differ.

use crate::config::hybrid::Config;
use crate::service::Service;
use crate::signing::{PublicKey, Verifier};
use crate::sorted::SortedMap;
use quorate::group::{Clients, Listed, Listing, OFFERED, Offer, lister_of};
use quorate::id::{ClientId, Slot};
use quorate::lease::Name;

/// The most differences that a node names one by one.
const NAMED: usize = 8;

/// The key and the holder of each `[[client]]`, and the keys of [`Config::of_cluster`]. No file is to blame for a difference in these.
pub(crate) struct Tables(
    SortedMap<ClientId, (PublicKey, Option<Name>)>,
    pub(super) SortedMap<ClientId, Option<PublicKey>>,
);

impl Tables {
    pub(crate) fn of(config: &Config) -> Self {
        let holders: SortedMap<_, _> = config.holders.iter().copied().collect();
        let table = |(client, key)| (client, (key, holders.get(&client).copied()));
        let all: SortedMap<_, _> = config.clients().map(table).collect();
        let of_cluster =
            config.of_cluster.iter().map(|it| (*it, all.get(it).map(|it| it.0))).collect();
        Self(all, of_cluster)
    }

    /// Whether the directory has another key for a client than the group, or none. Then no key counts (K10).
    pub(super) fn overrules(&self, client: ClientId, listed: &Listed) -> bool {
        self.1.get(&client).is_some_and(|it| *it != listed.key.map(PublicKey::new))
    }

    /// The first clients that the group lacks. Client zero follows the last one.
    pub(super) fn offer<S: Service>(&self, listed: &Clients) -> Offer<S::Command> {
        let all =
            self.0.iter().map(|(client, (key, holder))| (*client, Some(*key.bytes()), *holder));
        let new = all.chain([(ClientId::ZERO, None, None)]).filter(|it| listed.get(it.0).is_none());
        let mut offer = Offer::new();
        for (client, key, holder) in new.take(OFFERED) {
            let _ = offer.push(Listing::new(client, key, holder, S::list_client(client, holder)));
        }
        offer
    }

    /// Where the file differs from the group, in lines that say what to do.
    pub(super) fn differences(&self, listed: &Clients) -> Vec<String> {
        let is_own = |client: &ClientId| !self.1.contains_key(client);
        let own = self.0.iter().filter(|it| is_own(it.0));
        let in_file = own.filter_map(|(client, table)| match listed.get(*client) {
            Some(it) => difference(client.number(), *table, it),
            None => listed.is_complete().then(|| {
                format!(
                    "client {} is in this file and not in the group, so its commands wait; put the same [[client]] into the \
                     files of the other nodes, or add it with `quorate council client`",
                    client.number()
                )
            }),
        });
        let deleted = listed
            .iter()
            .filter(|it| !it.1.is_from_operator && !self.0.contains_key(&it.0) && is_own(&it.0));
        let deleted = deleted.map(|(client, _)| {
            let id = client.number();
            format!(
                "client {id} is in the group and not in this file, so it cannot connect to this node; add its [[client]], or lock it out \
                 with `quorate council client {id} --remove`"
            )
        });
        let mut all = in_file.chain(deleted);
        let mut lines: Vec<_> = all.by_ref().take(NAMED).collect();
        let more = all.count();
        lines.extend(
            (more > 0)
                .then(|| format!("{more} more clients differ between this file and the group")),
        );
        lines
    }
}

fn difference(
    id: u64,
    (key, holder): (PublicKey, Option<Name>),
    listed: &Listed,
) -> Option<String> {
    let advice =
        format!("correct the file, or change the group with `quorate council client {id}`");
    Some(if listed.key.is_none() {
        format!(
            "the operator has locked out client {id}, so its [[client]] has no effect; delete it"
        )
    } else if listed.holder != holder {
        let (group, file) = (holder_words(listed.holder), holder_words(holder));
        format!(
            "client {id} has {file} in this file and {group} in the group, which counts; {advice}"
        )
    } else if listed.key == Some(*key.bytes()) {
        return None;
    } else {
        let counts = if listed.is_from_operator { "the operator's" } else { "this file's" };
        format!(
            "client {id} has another `key` in this file than in the group, and this node accepts {counts}; {advice}"
        )
    })
}

pub(super) fn holder_words(holder: Option<Name>) -> String {
    holder.map_or_else(|| "no `holder`".to_owned(), |it| format!("`holder = {:?}`", it.as_str()))
}

/// Tells the verifier what the group has listed. Returns the clients whose keys may have changed.
pub(super) fn give_keys(
    listed: &Clients,
    tables: Option<&Tables>,
    verifier: &Verifier,
) -> Vec<ClientId> {
    let is_overruled =
        |it: &(ClientId, &Listed)| tables.is_some_and(|all| all.overrules(it.0, it.1));
    let of_files = listed.iter().filter(|it| !it.1.is_from_operator && !is_overruled(it));
    verifier.accept_foreign_clients(
        of_files.filter_map(|(client, it)| Some((client, PublicKey::new(it.key?)))),
    );
    let overruled = Vec::from_iter(listed.iter().filter(is_overruled).map(|it| it.0));
    let mut all = tables.map(|it| it.1.clone()).unwrap_or_default();
    all.extend(keys(listed, &verifier.member_keys()));
    all.extend(overruled.iter().map(|it| (*it, None)));
    [verifier.replace_client_keys(&Vec::from_iter(all)), overruled].concat()
}

/// The keys that count instead of the file's: what the operator has listed, and those with which members sign their offers.
fn keys(listed: &Clients, members: &[(Slot, PublicKey)]) -> Vec<(ClientId, Option<PublicKey>)> {
    let of_operator = listed.iter().filter(|it| it.1.is_from_operator);
    let of_operator = of_operator.map(|(client, it)| (client, it.key.map(PublicKey::new)));
    of_operator.chain(members.iter().map(|(slot, key)| (lister_of(*slot), Some(*key)))).collect()
}
