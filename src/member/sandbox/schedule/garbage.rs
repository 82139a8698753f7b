//! Feeds a fuzzer's bytes to members and clients, alone or within real datagrams and files. They get valid heads, checksums and proofs.

use super::super::{Disk, Route, SandboxKeys};
use super::Schedule;
use crate::codec::{Codec, take};
use crate::member::frames::Head;
use crate::member::hybrid::liar::{Forger, encoded};
use crate::member::records::{Kind, Seal};
use crate::member::requests::Attempt;
use crate::member::sum::Sum;
use crate::member::{Bytes, Mode};
use crate::time::Span;
use alloc::vec::Vec;

/// A change of some bytes.
#[derive(Clone, Copy)]
struct Patch<'a> {
    how: u8,
    at: u16,
    bytes: &'a [u8],
}

impl Patch<'_> {
    fn apply(self, real: &[u8]) -> Vec<u8> {
        let at = usize::from(self.at).checked_rem(real.len()).unwrap_or(0);
        let (before, after) = real.split_at_checked(at).unwrap_or_default();
        let overwrite = |with: &[u8]| {
            before
                .iter()
                .chain(with)
                .chain(after.iter().skip(with.len()))
                .take(real.len())
                .copied()
                .collect()
        };
        match self.how % 8 {
            0 => self.bytes.to_vec(),
            1 => [before, self.bytes].concat(),
            2 => [before, self.bytes, after].concat(),
            3 => overwrite(&[u8::MAX; 8]),
            4 => overwrite(&[after.first().map_or(0, |it| it.wrapping_add(1))]),
            _ => overwrite(self.bytes),
        }
    }

    /// Whether heads, checksums and proofs are left as the change leaves them.
    const fn is_raw(self) -> bool {
        self.how >= 224
    }

    /// Changes one record of a file, and seals all of them again.
    fn apply_to_record(self, mut file: &[u8], nth: usize) -> Vec<u8> {
        let records: Vec<_> = core::iter::from_fn(|| {
            let (seal, (kind, length)) = (Seal::at(file), <(u8, u32)>::decode(&mut file).ok()?);
            Some((seal, kind, take(&mut file, length as usize).ok()?))
        })
        .collect();
        let mut all = Vec::new();
        let mut sum = Sum::NEW;
        let meant = nth.checked_rem(records.len());
        for (nth, (seal, kind, content)) in records.into_iter().enumerate() {
            let (kind, content) = match seal {
                // A record of any kind takes the place of the seal.
                Some(_) if Some(nth) == meant => (self.how >> 2, self.bytes.to_vec()),
                Some(it) => {
                    let words = Seal { checksum: sum.value, ..it }.words();
                    if it.number == Seal::SWITCH {
                        sum.switch();
                    }
                    (Kind::Seal as u8, encoded(&words))
                }
                None if Some(nth) == meant => (kind, self.apply(content)),
                None => (kind, content.to_vec()),
            };
            let record =
                [encoded(&(kind, u32::try_from(content.len()).unwrap_or(0))), content].concat();
            sum.add(&record);
            all.extend(record);
        }
        all
    }
}

impl<M: Mode<Keys: SandboxKeys>> Schedule<'_, M> {
    /// Performs actions, with a forgery after each. All members lie then, so no guarantee holds but that each step ends without a panic.
    pub fn feed_garbage(mut self, mut input: &[u8]) {
        let _ =
            self.pass(Span::millis(input.split_off_first().map_or(0, |it| (*it).into())).times(4));
        while let Ok((action, [target, nth, how, length], at)) =
            <([u8; 2], [u8; 4], u16)>::decode(&mut input)
        {
            // Most patches are short.
            let length =
                if length < 224 { usize::from(length % 8) } else { usize::from(length % 32) << 3 };
            let patch = Patch { how, at, bytes: take(&mut input, length).unwrap_or_default() };
            let _ = self.act(action);
            match target {
                ..64 => {}
                64..232 => _ = self.forge_datagram(target % 32, nth.into(), patch),
                #[cfg(feature = "alloc")]
                248.. => _ = self.forge_backup(nth.into(), patch),
                _ => _ = self.forge_file(target.into(), nth.into(), patch),
            }
        }
        let _ = self.pass(Span::millis(500));
    }

    /// Changes a member's backup, and lets a new group run with it.
    #[cfg(feature = "alloc")]
    fn forge_backup(&mut self, nth: usize, patch: Patch<'_>) -> Option<()> {
        use super::super::{Backup, Sandbox};
        let member =
            self.group.hosts.get(nth.checked_rem(self.group.hosts.len())?)?.member.as_ref()?;
        let mut real = Vec::new();
        member.backup(&mut real).ok()?;
        let bytes = if patch.is_raw() {
            patch.apply(&real)
        } else {
            Backup::changed(&real, |it| *it = patch.apply(it))
        };
        let backup = Backup::new(&bytes, &self.config_of(member), u64::MAX >> (nth % 64));
        let config = Sandbox::<M>::successor(&self.group.config);
        let mut next =
            Sandbox::<M>::restored(&config, self.group.state.clone(), &backup, 1).ok()?;
        next.step(0, crate::member::Input::Found).ok()?;
        next.run(Span::millis(500));
        Some(())
    }

    fn forge_file(&mut self, host: usize, nth: usize, patch: Patch<'_>) -> Option<()> {
        let at = host.checked_rem(self.group.hosts.len())?;
        let disk = &mut self.group.hosts.get_mut(at)?.disk;
        let real: Disk = core::mem::take(disk);
        disk.durable = real.read().map(|it| {
            if patch.is_raw() { patch.apply(&it) } else { patch.apply_to_record(&it, nth) }
        });
        self.group.start(at).err()?;
        self.group.hosts.get_mut(at)?.disk = real;
        self.group.start(at).ok()
    }

    /// Changes a datagram that is under way after so many moments.
    fn forge_datagram(&mut self, moments: u8, nth: usize, patch: Patch<'_>) -> Option<()> {
        let end = self.group.now.mono.after(Span::millis(100));
        (0..moments).for_each(|_| self.group.advance(end));
        let now = self.group.now.mono;
        let flights = &mut self.group.flights;
        let key = *flights.keys().nth(nth.checked_rem(flights.len())?)?;
        let (route, real) = flights.remove(&key)?;
        let (Route::Frame(host, _) | Route::Request(_, host) | Route::Answer(host, _)) = route;
        let (forger, mut rest) =
            (Forger::new(&self.group.config, self.group.node_at(host)), &*real);
        let bytes = match route {
            _ if patch.is_raw() => patch.apply(rest),
            Route::Frame(..) => {
                let head = Head { fragment: None, ..Head::decode(&mut rest).ok()? };
                let it = patch.apply(rest);
                let it = forger.and_then(|mut forger| forger.message(&it)).unwrap_or(it);
                return head.frames(
                    (self.group.config.frame, 0),
                    &|sink| sink.put(&it),
                    &mut |it| self.group.send(route, &it, now),
                );
            }
            // A client believes only what several members have signed.
            Route::Request(user, _) if patch.how >= 192 => {
                return (0..self.group.hosts.len()).try_for_each(|at| {
                    let answer = Forger::new(&self.group.config, self.group.node_at(at))?
                        .answer(rest, patch.bytes)?;
                    Bytes::copy_of(&answer)
                        .map(|it| self.group.send(Route::Answer(at, user), &it, now))
                });
            }
            Route::Request(..) => {
                let it = [encoded(&u64::decode(&mut rest).ok()?), patch.apply(rest)].concat();
                forger.and_then(|forger| forger.request(&it)).unwrap_or(it)
            }
            Route::Answer(..) => {
                [encoded(&Attempt::decode(&mut rest).ok()?), patch.apply(rest)].concat()
            }
        };
        self.group.flights.insert(key, (route, Bytes::copy_of(&bytes)?));
        Some(())
    }
}
