//! Turns JSON5 syntax errors into findings with hints.

use crate::finding::{Finding, Place, Severity};
use crate::positions::Positions;
use json5::ErrorCode as E;

/// Describes the syntax error at which the parser stopped.
pub(crate) fn finding(error: &json5::Error, places: &Positions) -> Finding {
    let at = |place, what: String, hint| Finding::new(Severity::Error, Some(place), "", what, hint);
    let place = error.position().map_or(places.end, |at| Place { line: at.line + 1, column: at.column + 1 });
    let Some(code) = error.code() else {
        return at(place, error.to_string(), "correct it");
    };
    let here = |what: &str, hint| at(place, what.to_owned(), hint);
    // The parser gives some of these the place of an enclosing bracket, and others none.
    let at_end = |what: &str, hint| match places.open {
        Some(open) => {
            at(places.end, format!("{what} (the innermost bracket is open since line {})", open.line), hint)
        }
        None => at(places.end, what.to_owned(), hint),
    };
    match code {
        E::EofParsingObject => at_end("the file ends inside an object", "add the missing }"),
        E::EofParsingArray => at_end("the file ends inside a list", "add the missing ]"),
        E::EofParsingString | E::EofParsingEscapeSequence => {
            at_end("the file ends inside a text", "add the closing quote")
        }
        E::EofParsingComment => at_end("the file ends inside a comment", "add the closing */"),
        E::EofParsingValue
        | E::EofParsingNull
        | E::EofParsingBool
        | E::EofParsingNumber
        | E::EofParsingIdentifier => {
            at_end("the file ends where a value should be", "add what is missing at the end")
        }
        E::ExpectedClosingBrace | E::ExpectedComma => {
            here("expected a comma or } here", "look for a comma missing before this place")
        }
        E::ExpectedClosingBracket => {
            here("expected a comma or ] here", "look for a comma missing before this place")
        }
        E::ExpectedColon => here("expected a colon between key and value here", "write \"key\": value"),
        E::ExpectedComment => here("a single / does not start a comment", "begin a comment with //"),
        E::ExpectedIdentifier | E::InvalidKey => {
            here("expected a key here", "put keys in double quotes, and look for an extra comma")
        }
        E::ExpectedValue | E::ExpectedNull | E::ExpectedBool | E::ExpectedNumber => {
            here("expected a value here", "put text in double quotes; otherwise a number, true or false")
        }
        E::ExpectedString | E::ExpectedStringOrObject => {
            here("expected text here", "put it in double quotes")
        }
        E::ExpectedOpeningBrace => here("expected { here", "begin with {"),
        E::ExpectedOpeningBracket => here("expected [ here", "begin with ["),
        E::LineTerminatorInString => {
            here("the line ends inside a text", "add the closing quote before the end of the line")
        }
        E::InvalidEscapeSequence | E::InvalidBytes => {
            here("\\ begins an unknown escape here", "write \\\\ for a backslash")
        }
        E::LeadingZero => here("a number begins with 0", "remove the zeros before it"),
        E::OverflowParsingNumber => here("the number is too large", "correct it"),
        E::TrailingCharacters => {
            here("something follows the end of the object", "remove it, or the } that ends it too early")
        }
    }
}
