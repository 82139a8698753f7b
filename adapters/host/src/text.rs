//! Text files as people save them.

use std::borrow::Cow;

/// The same text in UTF-8 with line feeds. Takes a byte-order mark away, decodes UTF-16, and replaces each carriage
/// return that no line feed follows. Other bytes stay as they are.
#[must_use]
pub fn plain(bytes: &[u8]) -> Cow<'_, [u8]> {
    let text = match bytes {
        [0xef, 0xbb, 0xbf, rest @ ..] => Cow::Borrowed(rest),
        [0xff, 0xfe, rest @ ..] => Cow::Owned(from_utf16(rest, u16::from_le_bytes)),
        [0xfe, 0xff, rest @ ..] => Cow::Owned(from_utf16(rest, u16::from_be_bytes)),
        // A text has no NUL. So this is UTF-16 without a mark.
        [1..=0x7f, 0, ..] => Cow::Owned(from_utf16(bytes, u16::from_le_bytes)),
        [0, 1..=0x7f, ..] => Cow::Owned(from_utf16(bytes, u16::from_be_bytes)),
        _ => Cow::Borrowed(bytes),
    };
    let is_bare = |byte: u8, next: Option<&u8>| byte == b'\r' && next != Some(&b'\n');
    if !text.iter().enumerate().any(|(at, byte)| is_bare(*byte, text.get(at + 1))) {
        return text;
    }
    let bytes = text.iter().enumerate();
    bytes.map(|(at, byte)| if is_bare(*byte, text.get(at + 1)) { b'\n' } else { *byte }).collect()
}

fn from_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Vec<u8> {
    let (pairs, _) = bytes.as_chunks();
    let units = pairs.iter().map(|pair| unit(*pair));
    char::decode_utf16(units)
        .map(|character| character.unwrap_or(char::REPLACEMENT_CHARACTER))
        .collect::<String>()
        .into_bytes()
}

/// The character that people mean who type this one: a space for a no-break space, `"` for a typographic quote, `-` for
/// a longer dash, a letter for a full-width letter. `None` for a character that is not visible.
#[must_use]
pub fn typed(character: char) -> Option<char> {
    Some(match character {
        '\u{ad}' | '\u{180e}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' => return None,
        '\u{2060}'..='\u{206f}' | '\u{fe00}'..='\u{fe0f}' | '\u{feff}' => return None,
        '“' | '”' | '„' | '‟' | '«' | '»' | '″' => '"',
        '‘' | '’' | '‚' | '‛' | '‹' | '›' | '′' | '´' | '`' => '\'',
        '\u{2010}'..='\u{2015}' | '−' => '-',
        // The full-width forms have the order of ASCII.
        '！'..='～' => ('!'..='~').nth(character as usize - '！' as usize).unwrap_or(character),
        '\n' | '\r' | '\t' => character,
        _ if character.is_whitespace() => ' ',
        _ => character,
    })
}

/// A value that has no spaces or quotes of its own, such as an address, without those that people type around it.
#[must_use]
pub fn value(text: &str) -> String {
    // A node reads the keys of all members again whenever the members change.
    if text.bytes().all(|it| it.is_ascii_alphanumeric()) {
        return text.to_owned();
    }
    let typed: String = text.chars().filter_map(typed).collect();
    typed.trim_matches(|c: char| c.is_whitespace() || matches!(c, '"' | '\'')).to_owned()
}

/// TOML or JSON as people mean it: everything outside of quotes is [`typed`] and in small letters, without comments that
/// begin with `#` and without the fences of Markdown. Quoted values stay as they are. So do the numbers of the lines.
#[must_use]
pub fn tidy(text: &str) -> String {
    let breaks = ['\u{b}', '\u{85}', '\u{2028}', '\u{2029}'];
    if !text.contains('\n') && text.contains(breaks) {
        return tidy(&text.replace(breaks, "\n"));
    }
    let mut tidy = String::with_capacity(text.len());
    let mut rest = text;
    let mut is_blank_so_far = true;
    while let Some(character) = rest.chars().next() {
        let is_fence = is_blank_so_far && rest.starts_with("```");
        let length = match typed(character) {
            _ if character == '#' || is_fence => rest.find('\n').unwrap_or(rest.len()),
            Some(quote @ ('"' | '\'')) => copy_quoted(rest, quote, &mut tidy),
            meant => {
                tidy.extend(meant.map(|it| it.to_ascii_lowercase()));
                character.len_utf8()
            }
        };
        is_blank_so_far = character == '\n' || (is_blank_so_far && character.is_whitespace());
        rest = rest.get(length..).unwrap_or_default();
    }
    tidy
}

/// Copies the quoted value with which the text begins, and gives it the quotes of a keyboard. Returns its length.
fn copy_quoted(text: &str, quote: char, to: &mut String) -> usize {
    let triple = if quote == '"' { "\"\"\"" } else { "'''" };
    if text.starts_with(triple) {
        let end = closing(text, triple.len(), quote, |rest| rest.starts_with(triple));
        let end = end.map_or(text.len(), |end| end.saturating_add(triple.len()));
        to.push_str(text.get(..end).unwrap_or_default());
        return end;
    }
    let line = text.split('\n').next().unwrap_or_default();
    let begin = text.chars().next().map_or(0, char::len_utf8);
    let same = || closing(line, begin, quote, |rest| rest.starts_with(quote));
    let similar =
        || closing(line, begin, quote, |rest| rest.chars().next().and_then(typed) == Some(quote));
    // A word processor may have replaced only one of the two quotes.
    let end = if text.starts_with(quote) { same().or_else(similar) } else { similar() };
    let Some(end) = end else {
        to.push_str(line);
        return line.len();
    };
    to.push(quote);
    to.push_str(line.get(begin..end).unwrap_or_default());
    to.push(quote);
    let last = line.get(end..).and_then(|rest| rest.chars().next());
    end.saturating_add(last.map_or(0, char::len_utf8))
}

/// Where the quoted value ends whose content begins at `begin`. After a backslash in double quotes, a quote belongs to
/// the value.
fn closing(text: &str, begin: usize, quote: char, is_end: impl Fn(&str) -> bool) -> Option<usize> {
    let mut is_escaped = false;
    for (at, character) in text.char_indices().skip_while(|(at, _)| *at < begin) {
        if !is_escaped && is_end(text.get(at..)?) {
            return Some(at);
        }
        is_escaped = quote == '"' && character == '\\' && !is_escaped;
    }
    None
}

/// The hexadecimal digits of these bytes.
#[cfg(feature = "node")]
pub(crate) fn hex(bytes: &[u8]) -> String {
    let digit = |of: u8| char::from_digit(of.into(), 16).unwrap_or_default();
    bytes.iter().flat_map(|byte| [digit(byte >> 4), digit(byte & 0xf)]).collect()
}

/// The bytes with these hexadecimal digits.
#[cfg(feature = "node")]
pub(crate) fn unhex(text: &str) -> Option<Vec<u8>> {
    let digit = |of: u8| char::from(of).to_digit(16).and_then(|it| u8::try_from(it).ok());
    let (pairs, []) = text.as_bytes().as_chunks::<2>() else { return None };
    pairs.iter().map(|&[high, low]| Some((digit(high)? << 4) | digit(low)?)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_the_same_however_it_was_saved() {
        let clean = "id = 1\nname = \"für alle\"\n";
        let utf16 = |mark: &str, unit: fn(u16) -> [u8; 2]| {
            let marked = mark.to_owned() + clean;
            marked.encode_utf16().flat_map(unit).collect::<Vec<u8>>()
        };
        let forms = [
            clean.as_bytes().to_vec(),
            format!("\u{feff}{clean}").into_bytes(),
            utf16("\u{feff}", u16::to_le_bytes),
            utf16("\u{feff}", u16::to_be_bytes),
            utf16("", u16::to_le_bytes),
            utf16("", u16::to_be_bytes),
            clean.replace('\n', "\r").into_bytes(),
            clean.replacen('\n', "\r", 1).into_bytes(),
        ];
        for form in forms {
            assert_eq!(plain(&form), clean.as_bytes());
        }
        assert_eq!(plain(b"a\r\nb\r\n"), &b"a\r\nb\r\n"[..]);
        assert_eq!(plain(b""), &b""[..]);
    }

    #[test]
    fn what_stands_outside_of_quotes_is_read_as_it_is_meant() {
        for (text, expected) in [
            ("id\u{a0}=\u{2003}1\u{200b}\u{a0}\n", "id = 1 \n"),
            ("Listen = “h:1”", "listen = \"h:1\""),
            ("listen = „h:1“ # “", "listen = \"h:1\" "),
            ("listen = ‘h:1’", "listen = 'h:1'"),
            ("listen = \"h:1”\nid = 1", "listen = \"h:1\"\nid = 1"),
            ("listen = “h:1\"\nid = 1", "listen = \"h:1\"\nid = 1"),
            ("ｉｄ＝１", "id=1"),
            ("```toml\nid = 1\n```\n", "\nid = 1\n\n"),
            ("id = 1\u{2028}data = 2", "id = 1\ndata = 2"),
            ("# “\nid = 1", "\nid = 1"),
        ] {
            assert_eq!(tidy(text), expected, "{text}");
            assert_eq!(tidy(expected), expected, "{expected}");
        }
    }

    #[test]
    fn what_stands_in_quotes_stays_as_it_is() {
        for text in [
            "a = \" B\u{a0}“C” # \u{200b}\"",
            r#"a = "\" B\\" "#,
            "a = ' B\\'",
            "a = \"\"\"B\n\" “ # C\n\"\"\"\nb = 1",
            "a = '''B\n' C'''",
            "a = \"\"",
            "a = \"Not closed",
        ] {
            assert_eq!(tidy(text), text);
        }
        assert_eq!(tidy("a = \"Not closed\nB = 1"), "a = \"Not closed\nb = 1");
    }

    #[test]
    fn a_value_has_nothing_around_it() {
        for text in ["h:1", " h:1\u{a0}", "“h:1”", "\u{200e}h：1", "'h:1'"] {
            assert_eq!(value(text), "h:1");
        }
    }
}
