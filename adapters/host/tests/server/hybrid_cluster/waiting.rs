//! Tests of an examiner.
