//! Converts between the names of schemas and tables and their file names. MySQL 8 has no SQL function for that.

/// The letters that are written as `@xy`. A line has `y`, and then the letter or a dot for each `x` from `0` on. The table
/// is the result of `CONVERT(… USING filename)` for every character, on MariaDB 10.11.
const LETTERS: &str = include_str!("file_name_letters.txt");

/// Returns the name in SQL. An invalid escape stays as it is.
pub(crate) fn decode(file_name: &str) -> String {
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

/// Returns the file name, which is also InnoDB's name.
pub(crate) fn encode(name: &str) -> String {
    let mut file_name = String::new();
    for character in name.chars() {
        if character.is_ascii_alphanumeric() || character == '_' {
            file_name.push(character);
        } else {
            let escape = letter_escape(character).unwrap_or_else(|| format!("{:04x}", u32::from(character)));
            file_name.push('@');
            file_name.push_str(&escape);
        }
    }
    file_name
}

fn letter_escape(character: char) -> Option<String> {
    if character.is_ascii() {
        return None;
    }
    LETTERS.lines().find_map(|line| {
        let mut letters = line.chars();
        let y = letters.next()?;
        let (x, _) = ('0'..).zip(letters).find(|(_, letter)| *letter == character)?;
        Some(format!("{x}{y}"))
    })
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encodes_as_the_server_does() {
        for (name, file_name) in [("w x", "w@0020x"), ("a.é_1", "a@002e@0p_1"), ("表", "@8868")] {
            assert_eq!(encode(name), file_name);
            assert_eq!(decode(file_name), name);
        }
    }
}
