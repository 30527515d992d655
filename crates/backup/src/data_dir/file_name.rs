//! Decodes the file names of schemas and tables. MySQL 8 has no SQL function for that.

/// The letters that are written as `@xy`. A line has `y`, and then the letter or a dot for each `x` from `0` on. The table
/// is the result of `CONVERT(… USING filename)` for every character, on MariaDB 10.11.
const LETTERS: &str = include_str!("file_name_letters.txt");

/// Returns the name in SQL. An invalid escape stays as it is.
pub(super) fn decode(file_name: &str) -> String {
    // MariaDB appends this to the names that Windows reserves, such as `aux`.
    let mut rest = file_name.strip_suffix("@@@").unwrap_or(file_name);
    let mut name = String::new();
    while let Some((plain, escape)) = rest.split_once('@') {
        let (character, after) = letter(escape).or_else(|| code_point(escape)).unwrap_or(('@', escape));
        name.push_str(plain);
        name.push(character);
        rest = after;
    }
    name + rest
}

fn letter(escape: &str) -> Option<(char, &str)> {
    let [x, y] = *escape.as_bytes().first_chunk()?;
    let line = LETTERS.lines().find_map(|line| line.strip_prefix(char::from(y)))?;
    let letter = line.chars().nth(x.checked_sub(b'0')?.into()).filter(|letter| *letter != '.')?;
    Some((letter, escape.get(2..)?))
}

fn code_point(escape: &str) -> Option<(char, &str)> {
    let (digits, rest) = escape.split_at_checked(4)?;
    Some((char::from_u32(u32::from_str_radix(digits, 16).ok()?)?, rest))
}
