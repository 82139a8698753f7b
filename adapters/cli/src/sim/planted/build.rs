//! Building the copy, again and again: what is not changed is not built twice.

use super::checkout::Copy;
use super::patch::Patch;
use crate::output::{plain, tell};
use quorate_host::sorted::SortedMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Where bugs are planted and built: `target/planted` of the checkout.
#[derive(Debug)]
pub(super) struct Workshop {
    folder: PathBuf,
    copy: Copy,
}

/// The program that hunts: the simulator without what else `quorate` can do, which takes twice as
/// long to build.
const HUNTER: &str = "hunt";

/// The profile of hunters: quick to build, and quick enough.
const PROFILE: &str = "planted";

impl Workshop {
    /// Makes the folder, if it is not there.
    ///
    /// # Errors
    /// Why not, on one line.
    pub(super) fn open(root: &Path) -> Result<Self, String> {
        let folder = root.join("target").join("planted");
        let copy = Copy::new(root.to_path_buf(), folder.join("source"));
        let failed = |error| format!("{}: cannot be made: {error}", folder.display());
        fs::create_dir_all(&folder).map_err(failed)?;
        Ok(Self { folder, copy })
    }

    /// Where the `nth` hunt writes.
    pub(super) fn log(&self, nth: u32) -> PathBuf {
        self.folder.join(format!("hunt-{nth}.log"))
    }

    /// Where the `nth` hunt of a machine writes.
    pub(super) fn log_of(&self, machine: &str, nth: u32) -> PathBuf {
        self.folder.join(format!("control-{machine}-{nth}.log"))
    }

    /// Where the stories of a bug are written.
    pub(super) fn stories(&self, bug: &str) -> PathBuf {
        self.folder.join("stories").join(bug)
    }

    /// Makes the copy what the checkout is, with a bug planted in it if one is given.
    ///
    /// # Errors
    /// What does not fit, on one line.
    pub(super) fn plant(&self, patch: Option<&Patch>) -> Result<(), String> {
        self.copy.plant(patch)
    }

    /// Sees that each patch applies, and that everything a hunt needs compiles with it. Tells what is
    /// wrong with which, by their names.
    ///
    /// Those that fit beside each other are built together, and apart only if that does not compile.
    pub(super) fn check<'a>(&self, patches: &'a [Patch]) -> SortedMap<&'a str, String> {
        let mut wrong = SortedMap::new();
        let mut groups = vec![patches.iter().collect::<Vec<_>>()];
        while let Some(group) = groups.pop() {
            let Some((first, rest)) = group.split_first() else { continue };
            if let Err(why) = self.plant(Some(first)) {
                wrong.insert(first.name.as_str(), why);
                groups.push(rest.to_vec());
                continue;
            }
            let is_added = |patch: &&Patch| patch.apply(&self.copy.root).is_ok();
            let (added, left): (Vec<_>, Vec<_>) = rest.iter().copied().partition(is_added);
            groups.push(left);
            let mut planted = [&[*first], &added[..]].concat();
            let Err(why) = self.compile() else {
                tell(&format!("{} built together", planted.len()));
                continue;
            };
            if added.is_empty() {
                wrong.insert(first.name.as_str(), why);
                continue;
            }
            tell(&format!("{} not built together: {why}", planted.len()));
            let half = planted.split_off(planted.len() / 2);
            groups.extend([planted, half]);
        }
        wrong
    }

    /// Compiles the simulator, and so everything that a patch may change. The profile is that of hunters, so
    /// that `build` uses the same procedural macros and build scripts.
    fn compile(&self) -> Result<(), String> {
        self.cargo("check", &["-p", "quorate-sim", "--features", "swarm", "--profile", PROFILE])
    }

    /// Builds the program and tells where it is.
    ///
    /// # Errors
    /// The compiler's first complaint.
    pub(super) fn build(&self) -> Result<PathBuf, String> {
        let package = ["-p", "quorate-sim", "--features", "swarm", "--example", HUNTER];
        self.cargo("build", &[&package[..], &["--profile", PROFILE]].concat())?;
        let name = format!("{HUNTER}{}", std::env::consts::EXE_SUFFIX);
        Ok(self.folder.join("build").join(PROFILE).join("examples").join(name))
    }

    /// Runs the host's tests that have this in their names. Returns whether one has failed.
    ///
    /// # Errors
    /// The compiler's first complaint.
    pub(super) fn fails(&self, tests: &str) -> Result<bool, String> {
        let targets =
            ["-p", "quorate-host", "-p", "quorate-host-tests", "--lib", "--test", "server"];
        let run = |last| self.cargo("test", &[&targets[..], &[last]].concat());
        run("--no-run").map(|()| run(tests).is_err())
    }

    /// Runs cargo on the copy.
    fn cargo(&self, command: &str, arguments: &[&str]) -> Result<(), String> {
        let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
        let output = Command::new(cargo)
            .current_dir(&self.copy.root)
            .args([command, "--locked", "--color", "never"])
            .args(arguments)
            .arg("--target-dir")
            .arg(self.folder.join("build"))
            .env("CARGO_INCREMENTAL", "1")
            .output()
            .map_err(|error| format!("cargo cannot be run: {error}"))?;
        if output.status.success() {
            return Ok(());
        }
        let said = String::from_utf8_lossy(&output.stderr);
        let complaint = said.lines().find(|line| line.starts_with("error"));
        Err(plain(complaint.unwrap_or("cargo failed and did not say why")))
    }
}
