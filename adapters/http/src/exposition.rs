//! The two text formats of metrics: OpenMetrics for those who ask for it, and that of Prometheus for all others.

use axum::http::HeaderMap;
use axum::http::header::{ACCEPT, CONTENT_TYPE, VARY};
use axum::response::{IntoResponse as _, Response};

const OPEN: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
const PLAIN: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Takes a text in OpenMetrics, and answers in the format that the request prefers.
pub(crate) fn answer(request: &HeaderMap, text: String) -> Response {
    let of = |ranges: [&str; 3]| ranges.iter().find_map(|it| weight(request, it)).unwrap_or(0.0);
    let name = "application/openmetrics-text";
    let (open, plain) = (of([name, "application/*", "*/*"]), of(["text/plain", "text/*", "*/*"]));
    let is_open = open > plain || weight(request, name).is_some_and(|it| it > 0.0 && it >= plain);
    let (format, text) = if is_open { (OPEN, text) } else { (PLAIN, as_plain(&text)) };
    ([(CONTENT_TYPE, format), (VARY, "accept")], text).into_response()
}

/// The highest `q` with which `Accept` names a range of media types.
fn weight(request: &HeaderMap, range: &str) -> Option<f32> {
    let lines = request.get_all(ACCEPT).iter().filter_map(|it| it.to_str().ok());
    let weights = lines.flat_map(|it| it.split(',')).filter_map(|entry| {
        let mut parts = entry.split(';').map(str::trim);
        parts.next().filter(|it| it.eq_ignore_ascii_case(range))?;
        parts
            .find_map(|it| it.strip_prefix(['q', 'Q'])?.strip_prefix('='))
            .unwrap_or("1")
            .parse()
            .ok()
    });
    weights.reduce(f32::max)
}

/// The samples stay the same. The format has no units and no end mark, and describes a counter under the name of its samples.
fn as_plain(text: &str) -> String {
    fn counter(line: &str) -> Option<&str> {
        line.strip_prefix("# TYPE ")?.strip_suffix(" counter\n")
    }
    let (mut lines, mut plain) = (text.split_inclusive('\n').peekable(), String::new());
    while let Some(line) = lines.next() {
        // The help comes just before the type.
        match counter(line).or_else(|| counter(lines.peek()?)) {
            Some(name) => plain += &line.replacen(name, &format!("{name}_total"), 1),
            None if line.starts_with("# UNIT ") || line == "# EOF\n" => {}
            None => plain += line,
        }
    }
    plain
}
