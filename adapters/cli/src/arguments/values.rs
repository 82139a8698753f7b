//! Parses the values of options. An error says what to write instead.

use quorate::data::Text;
use quorate::lease::Name;
use quorate_host::config::LEASE_DRIFTS;
use quorate_host::tls::Identity;
use std::path::Path;
use std::time::Duration;

/// Parses a name that becomes a part of a file's name.
pub(crate) fn file_name(text: &str) -> Result<String, String> {
    let is_plain = |it: char| it.is_alphanumeric() || "-_.".contains(it);
    let is_name = text.chars().all(is_plain) && text.len() <= 64 && !text.starts_with('.');
    let name = (is_name && !text.is_empty()).then(|| text.to_owned());
    name.ok_or_else(|| "use at most 64 letters, digits, hyphens, dots and underscores".to_owned())
}

/// Reads a file with a certificate and its key.
pub(crate) fn identity(file: &str) -> Result<Identity, String> {
    Identity::load(Path::new(file), None).map_err(|error| error.to_string())
}

/// Parses the size of the data.
pub(super) fn size(text: &str) -> Result<u32, String> {
    let with = |(name, unit)| Some((text.strip_suffix(name)?, unit));
    let (digits, unit) =
        [("KiB", 1 << 10), ("MiB", 1 << 20)].into_iter().find_map(with).unwrap_or((text, 1));
    let bytes = digits.parse::<u32>().ok().and_then(|it| it.checked_mul(unit));
    let most = quorate::limits::LARGEST_DOCUMENT;
    bytes.filter(|it| (1..=most).contains(&(*it as usize))).ok_or_else(|| {
        format!("write a size from 1 to {}MiB, such as 65536, 512KiB or 8MiB", most >> 20)
    })
}

/// Parses a duration: a whole number and its unit.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    let advice = "write a number and a unit, such as 500ms, 10s, 2m or 1h";
    let split = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (digits, unit) = text.split_at(split);
    let millis = match unit {
        "ms" => 1,
        "s" => 1_000,
        "m" => 60_000,
        "h" => 3_600_000,
        _ => return Err(advice.to_owned()),
    };
    let number: u64 = digits.parse().map_err(|_| advice)?;
    let millis = number.checked_mul(millis).filter(|millis| *millis <= LONGEST_MS);
    let millis = millis.ok_or("write at most 8760h, a year")?;
    if millis == 0 {
        return Err("write a duration above zero".to_owned());
    }
    Ok(Duration::from_millis(millis))
}

/// The longest duration, a year. A longer one is taken for a mistake.
const LONGEST_MS: u64 = 8_760 * 3_600_000;

pub(crate) fn number(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| "write a whole number".to_owned())
}

pub(super) fn count(text: &str) -> Result<u32, String> {
    text.parse().map_err(|_| "write a whole number".to_owned())
}

pub(super) fn drift(text: &str) -> Result<u32, String> {
    let is_possible = |drift: &u32| LEASE_DRIFTS.contains(drift);
    let drift = text.parse().ok().filter(is_possible);
    drift.ok_or_else(|| "write a whole number from 0 to 500000".to_owned())
}

pub(crate) fn name(text: &str) -> Result<Name, String> {
    quorate_host::service::names::fit(text).map_err(|error| error.to_string())
}

pub(super) fn short_text(text: &str) -> Result<Text, String> {
    Text::new(text).map_err(|error| error.to_string())
}

pub(crate) fn address(text: &str) -> Result<String, String> {
    quorate_host::config::check_address(text).map(|()| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_needs_a_unit_and_is_at_most_a_year() {
        assert_eq!(duration("500ms"), Ok(Duration::from_millis(500)));
        assert_eq!(duration("10s"), Ok(Duration::from_secs(10)));
        assert_eq!(duration("2m"), Ok(Duration::from_secs(120)));
        assert_eq!(duration("8760h"), Ok(Duration::from_secs(31_536_000)));
        let bad = ["", "s", "10", "10 s", "-1s", "1.5s", "10d", "0s", "8761h", "é", "1sm"];
        assert!(bad.iter().all(|text| duration(text).is_err()));
        assert!(duration("99999999999999999999s").is_err());
        assert!(duration("18446744073709551615h").is_err());
    }
}
