//! The frames between members. Each has a [`Head`], and then a message or a fragment of one.
//!
//! A fragment names its message by a digest of the content. So when a protocol repeats a message, the repetition fills the gaps.

use super::buffers::{Encoding, bytes_after, bytes_of, length_of, write};
use super::mode::{Context, Run};
use super::{Bytes, Output};
use crate::bounded::{List, Map};
use crate::codec::{Codec, Count, Digester, Malformed, NoRoom, Sink, digest};
use crate::event::{Event, Ignored};
use crate::id::NodeId;
use crate::limits::{GATHERED, IS_INLINE, MESSAGE, MOST, by_backend, larger};
use crate::rng::Rng;

/// How many incomplete messages are kept of one node, and of all.
const OF_ONE_NODE: usize = by_backend(8, 1);
const INCOMPLETE: usize = by_backend(OF_ONE_NODE * MOST.members, larger(MOST.members - 1, 1));
/// The most fragments of a message. All but the last have more than 256 bytes.
const FRAGMENTS: usize = GATHERED.div_ceil(256);

/// A part of an encoding.
#[derive(Clone, Copy)]
pub(super) struct Window {
    pub(super) skipped: usize,
    pub(super) most: usize,
}

struct Through<'a> {
    window: Window,
    sink: &'a mut dyn Sink,
}

impl Window {
    pub(super) fn write(self, it: Encoding<'_>, sink: &mut dyn Sink) -> Result<(), NoRoom> {
        write(it, &mut Through { window: self, sink })
    }
}

impl Sink for Through<'_> {
    fn put(&mut self, bytes: &[u8]) -> Result<(), NoRoom> {
        let Window { skipped, most } = &mut self.window;
        let rest = bytes.get(*skipped..).unwrap_or_default();
        let part = rest.get(..*most).unwrap_or(rest);
        *skipped = skipped.saturating_sub(bytes.len());
        *most = most.saturating_sub(part.len());
        self.sink.put(part)
    }
}

/// FNV-1a of the bytes so far. It finds damage, and no forgery.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Checksum(pub(super) u64);

impl Checksum {
    pub(super) const NEW: Self = Self(0xcbf2_9ce4_8422_2325);
}

impl Sink for Checksum {
    fn put(&mut self, bytes: &[u8]) -> Result<(), NoRoom> {
        self.0 = bytes
            .iter()
            .fold(self.0, |sum, it| (sum ^ u64::from(*it)).wrapping_mul(0x0100_0000_01b3));
        Ok(())
    }
}

#[derive(Clone, Copy)]
pub(super) struct Head {
    /// The fingerprint of the group's configuration, and the number of its modes.
    pub(super) group: (u64, u8),
    pub(super) run: Run,
    pub(super) fragment: Option<Fragment>,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Fragment {
    digest: u64,
    count: u16,
    nth: u16,
}

impl Codec for Head {
    /// The words are written at once, because every frame has them.
    #[cfg_attr(feature = "alloc", inline(always))]
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        let Run { incarnation, starts, number } = self.run;
        self.group.encode(sink)?;
        sink.put([incarnation.number(), starts, number].map(u64::to_le_bytes).as_flattened())?;
        self.fragment.encode(sink)
    }

    #[inline]
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let (group, run, fragment) = Codec::decode(bytes)?;
        Ok(Self { group, run, fragment })
    }
}

crate::impl_codec!(struct Fragment { digest, count, nth });

impl Context<'_> {
    /// Sends a message to another node.
    #[cfg_attr(feature = "alloc", inline(always))]
    pub(super) fn send(&mut self, to: NodeId, message: Encoding<'_>) {
        let head = Head { group: self.own.group, run: self.own.run, fragment: None };
        self.send_with(head, to, message);
    }

    /// The same with another head.
    #[cfg_attr(feature = "alloc", inline(always))]
    pub(super) fn send_with(&mut self, head: Head, to: NodeId, message: Encoding<'_>) {
        let frame = self.own.config.frame;
        if let Some(bytes) = bytes_after(&mut self.buffers.frame, frame, &head, message) {
            self.buffers.frame = self.lend(Output::Send { to, bytes });
        } else {
            self.send_fragments(head, to, message);
        }
    }

    #[inline(never)]
    fn send_fragments(&mut self, head: Head, to: NodeId, message: Encoding<'_>) {
        let frame = self.own.config.frame;
        let seed = self.now.mono.as_micros();
        let out = &mut |bytes| self.output(Output::Send { to, bytes });
        if head.fragments((frame, seed), message, out).is_none() {
            self.event(Event::Unheeded { from: self.own.node, why: Ignored::NoRoom });
        }
    }
}

impl Head {
    /// Makes the frames of a message, of at most `frame` bytes each. `None` if it is too long.
    #[cfg(feature = "__simulator")]
    pub(super) fn frames(
        self,
        (frame, seed): (usize, u64),
        message: Encoding<'_>,
        out: &mut dyn FnMut(Bytes),
    ) -> Option<()> {
        bytes_of(frame, encoding!(self; |sink| message(sink)))
            .map(&mut *out)
            .or_else(|| self.fragments((frame, seed), message, out))
    }

    #[inline(never)]
    fn fragments(
        self,
        (frame, seed): (usize, u64),
        message: Encoding<'_>,
        out: &mut dyn FnMut(Bytes),
    ) -> Option<()> {
        let whole: List<u8, { by_backend(MESSAGE, 0) }>;
        let (length, digest) = if IS_INLINE {
            // A board saves its stack, and encodes the message anew for each fragment.
            let length = Some(length_of(message)).filter(|it| *it <= MESSAGE)?;
            let mut digester = Digester::new(length);
            write(message, &mut digester).ok()?;
            whole = List::new();
            (length, digester.finish())
        } else {
            whole = bytes_of(MESSAGE, message)?;
            (whole.len(), digest(&whole))
        };
        let with = |it| Self { fragment: Some(it), ..self };
        let size = frame.saturating_sub(Count::of(&with(Fragment::default()))).max(1);
        let count = u16::try_from(length.div_ceil(size)).ok()?;
        // A full buffer drops the end of a burst, so each repetition begins at another fragment.
        let first = usize::try_from(Rng::new(seed).below(count.into())).ok()?;
        for nth in (0..count).cycle().skip(first).take(count.into()) {
            let window = Window { skipped: size.saturating_mul(nth.into()), most: size };
            let part: Encoding<'_> = &|sink| {
                if IS_INLINE {
                    window.write(message, sink)
                } else {
                    Through { window, sink }.put(&whole)
                }
            };
            out(bytes_of(
                frame,
                encoding!(with(Fragment { digest, count, nth }); |sink| part(sink)),
            )?);
        }
        Some(())
    }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Incomplete<const N: usize> {
    name: (NodeId, u64),
    /// The fragments in the order of their arrival, and where each is.
    bytes: List<u8, N>,
    places: Map<u16, (usize, usize), FRAGMENTS>,
}

/// The messages that lack a fragment. The one that has grown last is the last.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Fragments<const N: usize = GATHERED>(List<Incomplete<N>, INCOMPLETE>);

impl<const N: usize> Fragments<N> {
    #[inline(always)]
    pub(super) const fn new() -> Self {
        Self(List::new())
    }

    /// Takes a fragment, and returns the message that it completes.
    #[inline(never)]
    pub(super) fn take(
        &mut self,
        from: NodeId,
        fragment: Fragment,
        bytes: &[u8],
    ) -> Option<List<u8, N>> {
        let name = (from, fragment.digest);
        let known = self.0.iter().position(|it| it.name == name).and_then(|at| self.0.remove(at));
        let mut it = known.unwrap_or(Incomplete { name, bytes: List::new(), places: Map::new() });
        if it.places.get(&fragment.nth).is_none() {
            let start = it.bytes.len();
            it.bytes.extend(bytes).ok()?;
            it.places.insert(fragment.nth, (start, it.bytes.len())).ok()?;
        }
        if it.places.len() >= fragment.count.into() {
            let mut whole = List::new();
            it.places.values().try_for_each(|at| whole.extend(it.bytes.get(at.0..at.1)?).ok())?;
            return (digest(&whole) == fragment.digest).then_some(whole);
        }
        if self.0.is_full() || self.0.iter().filter(|it| it.name.0 == from).count() >= OF_ONE_NODE {
            self.0.remove(self.0.iter().position(|it| it.name.0 == from).unwrap_or(0));
        }
        let _ = self.0.push(it);
        None
    }
}
