//! `quorate init`: the configuration files, keys and certificates of a new group or cluster.

mod created;
mod pbft;
mod places;

use crate::keys::{self, Draft, Order};
use crate::output::{plain, show};
use crate::verdict::{Failure, Verdict};
use clap::{Args, ValueEnum, value_parser};
use created::{Created, vacant};
use places::{Address, Place};
use quorate_host::tls::Role;
use std::path::{Path, PathBuf};

/// The client that is made, and the holder of leases for which it speaks.
const CLIENT: &str = "admin";
/// How long the certificates are valid.
const DAYS: u32 = 3_650;
/// The keys of the client and of the operator in a group that tolerates liars, and what the user is told about them.
const SIGNING_KEYS: [(&str, &str); 2] = [
    ("keys/admin.key", "signs the critical commands of the holder admin"),
    ("keys/operator.key", "signs changes of the members and the clients"),
];

#[derive(Args, Debug)]
pub(crate) struct Options {
    /// The directory for the files [default: the current one].
    #[arg(value_name = "DIR")]
    folder: Option<PathBuf>,
    /// How many nodes the group has [default: 3, or 4 with --tolerates byzantine].
    #[arg(long, value_name = "N")]
    nodes: Option<usize>,
    /// The port of node 1 on 127.0.0.1; the other nodes have the next ones.
    #[arg(long, value_name = "FIRST", default_value = "7001", value_parser = value_parser!(u16).range(1..))]
    port: u16,
    /// For nodes on several machines: where each is reached, separated by commas [default: all on this machine].
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',', value_parser = Address::parse)]
    #[arg(conflicts_with = "port")]
    addresses: Vec<Address>,
    /// Which faults the group tolerates.
    #[arg(long, value_enum, default_value_t = Tolerates::Crash)]
    tolerates: Tolerates,
    /// Write the files of a cluster, whose nodes have many groups. Each group gets three replicas, or four with --tolerates byzantine.
    #[arg(long)]
    cluster: bool,
    /// Write the files of a group in which PBFT orders every command, for `quorate council serve`. It has at least 4 nodes.
    #[arg(long, conflicts_with_all = ["cluster", "tolerates"])]
    pbft: bool,
    /// Make no certificates: traffic is neither encrypted nor authenticated.
    #[arg(long)]
    no_tls: bool,
    /// Let the nodes wait until `quorate found` has founded the group. Without this, nodes that lose their disks can found a second one.
    #[arg(long, conflicts_with = "pbft")]
    explicit_founding: bool,
}

#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
enum Tolerates {
    /// Nodes that stop.
    Crash,
    /// Also Byzantine nodes. Each node has a second port, 100 above its first.
    Byzantine,
}

pub(crate) fn run(options: &Options) -> Verdict {
    let places = places::of(options)?;
    let folder = options.folder.clone().unwrap_or_default();
    let file_of = |place: &Place| folder.join(format!("node{}.toml", place.id));
    let data_of = |place: &Place| folder.join(format!("data/{}", place.id));
    let has_liars = options.tolerates == Tolerates::Byzantine;
    let signing_keys = SIGNING_KEYS.map(|(file, what)| (folder.join(file), what));
    let signing_keys =
        if has_liars { &signing_keys[..] } else { &signing_keys[..usize::from(options.pbft)] };
    // A node with an old data folder would belong to another group.
    places.iter().flat_map(|it| [file_of(it), data_of(it)]).try_for_each(|it| vacant(&it))?;
    let certificates =
        if options.no_tls { Vec::new() } else { certificates(&folder, &places, options.cluster)? };
    let keys = certificates.iter().map(|it| &it.file).chain(signing_keys.iter().map(|it| &it.0));
    keys.map(PathBuf::as_path).try_for_each(vacant)?;

    let mut created = Created::default();
    certificates.iter().try_for_each(|it| created.file(&it.file, &it.content, 0o600))?;
    let replicas = places.len().min(if has_liars { 4 } else { 3 });
    let mut group = match (options.cluster, has_liars) {
        _ if options.pbft => pbft::shared_tables(&mut created, &folder, &places)?,
        (true, _) => format!("\n[groups]\n\n[consensus_group]\nreplication_factor = {replicas}\n"),
        (false, true) => "\n[consensus_group]\n".to_owned(),
        (false, false) => String::new(),
    };
    if let [(client, _), (operator, _)] = signing_keys {
        let (client, operator) = (created.signing_key(client)?, created.signing_key(operator)?);
        group += &format!(
            "tolerates = \"byzantine\"\nbft_threshold = \"lease_migration\"\noperator = \"{operator}\"\n\
             \n[[client]]\nid = 1\nkey = \"{client}\"\nholder = \"{CLIENT}\"\n"
        );
    }
    for place in places.iter().filter(|_| !options.pbft) {
        group += &format!("\n[[member]]\nid = {}\naddress = \"{}\"\n", place.id, place.address);
        if let Some(council) = &place.council {
            let key = created.signing_key(&data_of(place).join("council/key"))?;
            group += &format!("council = \"{council}\"\nkey = \"{key}\"\n");
        }
    }
    // These come last: no node can start before all keys are there.
    for place in &places {
        let text =
            if options.pbft { pbft::own_table(place) } else { own_tables(place, options) } + &group;
        created.file(&file_of(place), text.as_bytes(), 0o666)?;
    }
    created.keep();

    for place in &places {
        show(&format!("{}: node {} at {}", file_of(place).display(), place.id, place.address))?;
    }
    certificates.iter().try_for_each(Draft::show)?;
    signing_keys
        .iter()
        .try_for_each(|(file, what)| show(&format!("{}: {what}", file.display())))?;
    if !options.explicit_founding && !options.pbft {
        show(&format!("Without --explicit-founding, {}.", crate::found::RISK))?;
    }
    next_steps(options, &places).iter().try_for_each(|line| show(line))
}

fn certificates(folder: &Path, places: &[Place], is_cluster: bool) -> Result<Vec<Draft>, Failure> {
    let order = Order {
        nodes: places.iter().map(|it| it.id).collect(),
        hosts: places.iter().map(|it| it.address.host().to_owned()).collect(),
        client: Some(CLIENT.to_owned()),
        role: Role::Administer,
        group: u64::from(!is_cluster),
        days: DAYS,
    };
    keys::draft(&folder.join("keys"), &order)
}

fn certificate_of(node: &dyn std::fmt::Display, options: &Options) -> String {
    format!("keys/node-{node}{}.pem", if options.cluster { ".group-0" } else { "" })
}

/// The tables in which the files of the nodes differ.
fn own_tables(Place { id, address, .. }: &Place, options: &Options) -> String {
    let listen = address.listen();
    let mut text = format!("[node]\nid = {id}\nlisten = \"{listen}\"\n");
    if listen != *address {
        text += &format!("advertise = \"{address}\"\n");
    }
    text += &format!("data = \"data/{id}\"\n");
    if options.explicit_founding {
        text += "explicit_founding = true\n";
    }
    if !options.no_tls {
        text += &format!("\n[tls]\nidentity = \"{}\"\n", certificate_of(id, options));
    }
    text
}

/// What to do next. The commands are indented.
fn next_steps(options: &Options, places: &[Place]) -> Vec<String> {
    let (has_tls, has_liars) = (!options.no_tls, options.tolerates == Tolerates::Byzantine);
    let is_local = options.addresses.is_empty();
    let mut lines = vec![String::new()];
    if is_local {
        lines.push("Start the nodes:".to_owned());
    } else {
        let certificate = if has_tls {
            format!(", {}, keys/authority.pem", certificate_of(&"N", options))
        } else {
            String::new()
        };
        let key = if has_liars {
            ", data/N/council/key"
        } else if options.pbft {
            ", data/N/key"
        } else {
            ""
        };
        lines.push(format!(
            "Copy to the machine of node N, with these paths: nodeN.toml{certificate}{key}. Start each node there:"
        ));
    }
    let enter = options.folder.iter().map(|it| format!("  cd {}", quoted(it)));
    lines.extend(enter.clone().filter(|_| is_local));
    for Place { id, http, .. } in places {
        let http = http.as_ref().map(|it| format!(" --http {}", word(&it.listen().to_string())));
        let http = http.unwrap_or_default();
        let serve = if options.pbft { pbft::serve(*id, options) } else { "serve".to_owned() };
        lines.push(format!("  quorate {serve} --config node{id}.toml{http} 2>>node{id}.log &"));
    }
    let nodes: Vec<_> = places.iter().map(|it| it.address.to_string()).collect();
    let identity = if has_tls { " --identity keys/admin.pem" } else { "" };
    if options.explicit_founding {
        lines.push("Found the group, once:".to_owned());
        lines.extend(enter.clone().filter(|_| !is_local));
        lines.push(format!("  quorate found --config node1.toml{identity}"));
    }
    let group = format!("--nodes {}{identity}", word(&nodes.join(",")));
    let first = if options.cluster {
        "Create groups, acquire a lease in group 1"
    } else {
        "Acquire a lease"
    };
    lines.push(format!("{first}, and look at the group:"));
    lines.extend(enter.filter(|_| !is_local && !options.explicit_founding));
    if options.pbft {
        lines.extend(pbft::first_commands(identity));
        return lines;
    }
    if options.cluster {
        let signed = format!("--config node1.toml --key keys/operator.key{identity}");
        lines.push(format!(
            "  quorate group create 1-10 --timeout 1m {}",
            if has_liars { &signed } else { &group }
        ));
    }
    lines.push(format!(
        "  quorate lease acquire db --holder {CLIENT} --for 10m --timeout 30s {group}"
    ));
    lines.push(format!("  quorate status {group}"));
    if has_liars {
        lines.push("Move the lease to another holder, by a critical command:".to_owned());
        lines.push(format!(
            "  quorate lease migrate db --to bob --for 10m --timeout 30s --council node1.toml --key keys/admin.key{identity}"
        ));
    }
    lines.extend(places.iter().find_map(|it| it.http.as_ref()).map(|http| match has_tls {
        true => format!(
            "The status page is at https://{http}. A browser needs keys/authority.pem as an authority, and the certificate that this makes:\n  \
             openssl pkcs12 -export -in keys/admin.pem -out keys/admin.p12 -passout pass:quorate"
        ),
        false => format!("The status page is at http://{http}."),
    }));
    lines
}

/// A folder as the argument of `cd`.
fn quoted(folder: &Path) -> String {
    let text = plain(&folder.to_string_lossy());
    word(&if text.starts_with('-') { format!("./{text}") } else { text })
}

/// A text as one word of a shell.
fn word(text: &str) -> String {
    let is_plain = text.chars().all(|it| it.is_alphanumeric() || "-_./:,".contains(it));
    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}
