//! The file `application`, which has the name of a folder's application and the shapes of its types. Earlier releases ignore it.
//!
//! A list of examples follows the shapes, unless it is empty. A program that knows no examples reads only the shapes.

use super::platform::{Platform, read_if_present, replace_file};
use super::sealed;
use super::store::OpenError;
use crate::config::ServerConfig;
use crate::disk::folder::APPLICATION;
use crate::disk::{self, Disk};
use crate::service::application::shape::{Program, Stored};
use std::path::Path;

/// The most bytes that are read.
const MOST: u64 = 64 << 20;

/// The folder with the file.
pub(crate) fn folder_of(config: &ServerConfig) -> &Path {
    match config {
        ServerConfig::Raft(it, _) => &it.node.data,
        ServerConfig::Hybrid(it, _) => &it.council.data,
        ServerConfig::HybridCluster(it, _) => &it.directory.council.data,
        ServerConfig::Council(it, _) => &it.data,
        ServerConfig::Cluster(it) => &it.node.data,
    }
}

/// What the file says, and what it must say once this program uses the folder. This changes nothing.
pub(crate) fn check(
    platform: &impl Platform,
    data: &Path,
    program: Program,
) -> Result<(Option<Stored>, Stored), OpenError> {
    let stored = read(platform, data)?;
    let own = program.after(stored.as_ref()).map_err(|why| refusal(data, &why))?;
    Ok((stored, own))
}

fn read(platform: &impl Platform, data: &Path) -> Result<Option<Stored>, OpenError> {
    let bytes = || -> Result<_, disk::Error> {
        if !platform.has(data)? {
            return Ok(None);
        }
        read_if_present(&platform.open(data)?, APPLICATION, MOST)
    };
    let bytes = bytes().map_err(|it| OpenError::Folder(it.into()))?;
    let damaged = || refusal(data, "the file that names its application is damaged");
    bytes.map(|it| decode(&it).ok_or_else(damaged)).transpose()
}

fn decode(bytes: &[u8]) -> Option<Stored> {
    let Some((mut stored, examples)) = sealed::decode::<(Stored, _)>(bytes) else {
        return sealed::decode(bytes);
    };
    stored.examples = examples;
    Some(stored)
}

/// Replaces the file. The folder must be locked.
pub(crate) fn write(folder: &impl Disk, it: &Stored) -> Result<(), disk::Error> {
    let bytes = if it.examples.is_empty() {
        sealed::encode(it)
    } else {
        sealed::encode(&(it, &it.examples))
    };
    replace_file(folder, (APPLICATION, "application.tmp"), &bytes)
}

/// Refuses a folder because of this file.
fn refusal(data: &Path, why: &str) -> OpenError {
    OpenError::Application(format!(
        "this program could misread the data folder {}: {why}. If you are sure that it reads the data rightly, remove the file \
         `{APPLICATION}` there",
        data.display()
    ))
}
