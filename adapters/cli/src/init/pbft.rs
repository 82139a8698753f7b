//! The files of a group in which PBFT orders every command. They name members by their slots, and have no table for TLS.

use super::created::Created;
use super::places::Place;
use super::{CLIENT, Options, certificate_of, word};
use crate::verdict::Failure;
use std::path::Path;

/// Creates the keys, and returns the tables that all members share.
pub(super) fn shared_tables(
    created: &mut Created,
    folder: &Path,
    places: &[Place],
) -> Result<String, Failure> {
    let mut text = format!(
        "\n[[client]]\nid = 1\nkey = \"{}\"\n",
        created.signing_key(&folder.join("keys/admin.key"))?
    );
    for (slot, Place { id, address, .. }) in places.iter().enumerate() {
        let key = created.signing_key(&folder.join(format!("data/{id}/key")))?;
        text += &format!("\n[[member]]\nslot = {slot}\naddress = \"{address}\"\nkey = \"{key}\"\n");
    }
    Ok(text)
}

pub(super) fn own_table(Place { id, address, .. }: &Place) -> String {
    format!("[node]\nslot = {}\nlisten = \"{}\"\ndata = \"data/{id}\"\n", id - 1, address.listen())
}

/// The subcommand that starts a member.
pub(super) fn serve(id: u64, options: &Options) -> String {
    let identity = format!(" --identity {}", word(&certificate_of(&id, options)));
    format!("council serve{}", if options.no_tls { "" } else { &identity })
}

pub(super) fn first_commands(identity: &str) -> [String; 2] {
    let signed = format!("node1.toml --key keys/admin.key{identity}");
    [
        format!(
            "  quorate lease acquire db --holder {CLIENT} --for 10m --timeout 30s --council {signed}"
        ),
        format!("  quorate council status --config {signed}"),
    ]
}
