//! Extracts shell commands from the code blocks and inline code of Markdown documents.

use std::path::{Path, PathBuf};

/// A block of code between two fences.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Block {
    /// Line of its first line, counted from 1.
    pub(crate) line: usize,
    /// The words after the opening fence, such as `sh` and `run`.
    pub(crate) info: Vec<String>,
    /// Its text, without the indent of its fence.
    pub(crate) text: String,
}

impl Block {
    fn is(&self, language: &str) -> bool {
        self.info.first().is_some_and(|word| word == language)
    }

    /// Returns whether a test executes this block. A document's blocks run in order, in one shell.
    pub(crate) fn is_run(&self) -> bool {
        self.is("sh") && self.info.iter().any(|word| word == "run")
    }
}

/// A command line in a code block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Typed {
    /// The first line number, counted from 1.
    pub(crate) line: usize,
    /// The full text, including any comment.
    pub(crate) text: String,
    /// The output shown below the command.
    pub(crate) shown: String,
}

/// One command with its arguments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Shown {
    /// The line number, counted from 1.
    pub(crate) line: usize,
    /// The program and its arguments, without quotes.
    pub(crate) words: Vec<String>,
    /// The command may be incomplete: it contains an ellipsis, or it is inline code.
    pub(crate) cut: bool,
}

/// A document split into code blocks and prose. Empty lines replace the blocks in the prose.
#[derive(Debug, Clone, Default)]
pub(crate) struct Document {
    /// Its blocks, in order.
    pub(crate) blocks: Vec<Block>,
    /// Its lines outside of blocks.
    pub(crate) prose: Vec<String>,
}

impl Document {
    /// Reads Markdown.
    pub(crate) fn of(text: &str) -> Self {
        let mut document = Self::default();
        let mut open: Option<(String, usize, Block)> = None;
        for (index, line) in text.lines().enumerate() {
            let bare = line.trim_start();
            let indent = line.len() - bare.len();
            document.prose.push(String::new());
            match &mut open {
                Some((fence, ..))
                    if bare.starts_with(fence.as_str()) && bare.trim_end().len() == fence.len() =>
                {
                    document.blocks.extend(open.take().map(|(.., block)| block));
                }
                Some((_, margin, block)) => {
                    let own = (*margin).min(indent);
                    block.text.push_str(line.get(own..).unwrap_or(bare));
                    block.text.push('\n');
                }
                None if bare.starts_with("```") => {
                    let ticks = bare.len() - bare.trim_start_matches('`').len();
                    let (fence, info) = bare.split_at(ticks);
                    let info = info.split_whitespace().map(str::to_owned).collect();
                    open = Some((
                        fence.to_owned(),
                        indent,
                        Block { line: index + 2, info, text: String::new() },
                    ));
                }
                None => {
                    if let Some(last) = document.prose.last_mut() {
                        line.clone_into(last);
                    }
                }
            }
        }
        document
    }

    /// Returns all lines of `sh` blocks, and the lines after a prompt in console blocks.
    pub(crate) fn typed(&self) -> Vec<Typed> {
        let mut all: Vec<Typed> = Vec::new();
        for block in &self.blocks {
            let session = ["console", ""].contains(&block.info.first().map_or("", String::as_str));
            if !session && !block.is("sh") {
                continue;
            }
            let (mut begun, mut goes_on) = (false, false);
            for (line, text) in (block.line..).zip(block.text.lines()) {
                let text = match (goes_on || !session, text.get(..2)) {
                    (true, _) => text,
                    (false, Some("$ " | "# ")) => text.get(2..).unwrap_or_default(),
                    (false, _) => {
                        all.iter_mut().last().filter(|_| begun).into_iter().for_each(|last| {
                            last.shown.push_str(text);
                            last.shown.push('\n');
                        });
                        continue;
                    }
                };
                let (part, more) = text.strip_suffix('\\').map_or((text, false), |part| (part, true));
                match all.last_mut().filter(|_| goes_on) {
                    Some(last) => last.text.push_str(part),
                    None => all.push(Typed { line, text: part.to_owned(), shown: String::new() }),
                }
                (begun, goes_on) = (true, more);
            }
        }
        all
    }

    /// Every command of its blocks.
    pub(crate) fn commands(&self) -> Vec<Shown> {
        let typed = self.typed();
        let commands = typed.iter().flat_map(|typed| {
            simple_commands(&typed.text).into_iter().filter_map(|words| shown(typed.line, words))
        });
        commands.collect()
    }

    /// Returns the inline code that starts with one of `programs`.
    pub(crate) fn mentioned(&self, programs: &[&str]) -> Vec<Shown> {
        let mut all = Vec::new();
        // A span may go over the end of a line, but not over the end of a paragraph.
        for (line, paragraph) in paragraphs(&self.prose) {
            for (place, span) in code_spans(&paragraph) {
                let here = line + paragraph.get(..place).unwrap_or_default().matches('\n').count();
                let begins = |program: &&str| span.split_whitespace().next() == Some(*program);
                if programs.iter().any(begins) {
                    let commands = simple_commands(&span.replace('\n', " "));
                    let found = commands.into_iter().filter_map(|words| shown(here, words));
                    all.extend(found.map(|shown| Shown { cut: true, ..shown }));
                }
            }
        }
        all
    }
}

fn paragraphs(prose: &[String]) -> Vec<(usize, String)> {
    let mut all: Vec<(usize, String)> = Vec::new();
    let mut goes_on = false;
    for (index, line) in prose.iter().enumerate() {
        // A row of a table is a paragraph of its own.
        let alone = line.trim_start().starts_with('|');
        if line.trim().is_empty() {
            goes_on = false;
            continue;
        }
        match all.last_mut().filter(|_| goes_on && !alone) {
            Some((_, text)) => {
                text.push('\n');
                text.push_str(line);
            }
            None => all.push((index + 1, line.clone())),
        }
        goes_on = !alone;
    }
    all
}

/// Where each span between backticks begins, and what stands in it.
pub(crate) fn code_spans(text: &str) -> Vec<(usize, &str)> {
    let mut spans = Vec::new();
    let mut at = 0;
    while let Some(found) = text.get(at..).and_then(|rest| rest.find('`')) {
        let begin = at + found;
        let rest = text.get(begin..).unwrap_or_default();
        let ticks = rest.len() - rest.trim_start_matches('`').len();
        let Some(length) = rest.get(ticks..).and_then(|inside| inside.find(&"`".repeat(ticks))) else {
            break;
        };
        spans.push((begin, text.get(begin + ticks..begin + ticks + length).unwrap_or_default()));
        at = begin + ticks + length + ticks;
    }
    spans
}

/// Builds a command without its prefix: variable assignments, `sudo` or a wrapper program.
fn shown(line: usize, mut words: Vec<String>) -> Option<Shown> {
    let name = |word: &String| word.rsplit('/').next().unwrap_or_default().to_owned();
    let before =
        |word: &String| word == "sudo" || word == "exec" || word.split_once('=').is_some_and(is_variable);
    let skipped = words.iter().take_while(|word| before(word)).count();
    words.drain(..skipped);
    if let Some(run) = words.iter().position(|word| name(word) == "xenoncli") {
        words.drain(..run);
    }
    let all = words.len();
    // A line of usage: `xenoncli raft add [OPTIONS] <NODE>`.
    let usage = words.iter().position(|word| word.starts_with('[')).unwrap_or(all);
    words.truncate(usage);
    words.retain(|word| !word.contains('…'));
    let cut = words.len() < all;
    let program = name(words.first()?);
    if let Some(first) = words.first_mut() {
        *first = program;
    }
    Some(Shown { line, words, cut })
}

fn is_variable((name, _): (&str, &str)) -> bool {
    !name.is_empty() && name.chars().all(|letter| letter.is_ascii_uppercase() || letter == '_')
}

/// A piece of a line of shell.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Piece {
    Word(String),
    /// The next word is a file name.
    Redirection,
    /// `|`, `&`, `;`, a parenthesis.
    End,
}

/// The commands of a line, without redirections and comments. A substitution stays in its word as it is written.
fn simple_commands(line: &str) -> Vec<Vec<String>> {
    let mut commands = vec![Vec::new()];
    let mut to_file = false;
    for piece in pieces(line) {
        match piece {
            Piece::End => commands.push(Vec::new()),
            Piece::Redirection => to_file = true,
            Piece::Word(_) if std::mem::take(&mut to_file) => {}
            Piece::Word(word) => {
                commands.iter_mut().last().into_iter().for_each(|last| last.push(word.clone()))
            }
        }
    }
    commands.retain(|command| !command.is_empty());
    commands
}

fn pieces(line: &str) -> Vec<Piece> {
    let mut pieces = Vec::new();
    let mut word: Option<String> = None;
    let mut quote: Option<char> = None;
    // Nesting depth inside `$(…)`.
    let mut depth = 0_usize;
    let mut letters = line.chars();
    while let Some(letter) = letters.next() {
        let begun = word.as_deref().unwrap_or_default();
        if depth > 0 || letter == '(' && begun.ends_with('$') {
            match letter {
                '(' => depth += 1,
                ')' => depth -= 1,
                _ => {}
            }
            word.get_or_insert_default().push(letter);
            continue;
        }
        match (quote, letter) {
            (Some(open), _) if letter == open => quote = None,
            (Some('"') | None, '\\') => word.get_or_insert_default().extend(letters.next()),
            (None, '\'' | '"') => {
                quote = Some(letter);
                word.get_or_insert_default();
            }
            (None, '#') if word.is_none() => break,
            // 2>&1
            (None, '&') if word.is_none() && pieces.last() == Some(&Piece::Redirection) => {
                word = Some(letter.to_string());
            }
            (None, '|' | '&' | ';' | '(' | ')' | '<' | '>') => {
                let redirects = matches!(letter, '<' | '>');
                // In `2>`, the descriptor is part of the redirection.
                let number = begun.chars().all(|digit| digit.is_ascii_digit());
                pieces.extend(word.take().filter(|_| !(redirects && number)).map(Piece::Word));
                pieces.push(if redirects { Piece::Redirection } else { Piece::End });
            }
            (None, _) if letter.is_whitespace() => pieces.extend(word.take().map(Piece::Word)),
            _ => word.get_or_insert_default().push(letter),
        }
    }
    pieces.extend(word.map(Piece::Word));
    pieces
}

/// Every Markdown file that people read: those at the root, and all below `docs`.
///
/// # Errors
/// A directory or a file cannot be read.
pub(crate) fn documents(root: &Path) -> std::io::Result<Vec<(PathBuf, String)>> {
    let mut folders = vec![root.join("docs")];
    let mut files: Vec<PathBuf> =
        ["README.md", "ARCHITECTURE.md", "CONTRIBUTING.md"].iter().map(|name| root.join(name)).collect();
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder)? {
            let path = entry?.path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "md") {
                files.push(path);
            }
        }
    }
    files.sort();
    files.into_iter().map(|path| std::fs::read_to_string(&path).map(|text| (path, text))).collect()
}
