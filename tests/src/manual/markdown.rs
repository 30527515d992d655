//! Extracts shell commands from the code blocks and inline code of Markdown documents.

use std::path::{Path, PathBuf};

/// A block of code between two fences.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Block {
    /// The number of the first line, counted from 1.
    pub line: usize,
    /// The words after the opening fence, such as `sh`.
    pub info: Vec<String>,
    /// The contents, without the indentation of the fence.
    pub text: String,
}

impl Block {
    fn is(&self, language: &str) -> bool {
        self.info.first().is_some_and(|word| word == language)
    }
}

/// A command line in a code block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommandLine {
    /// The first line number, counted from 1.
    pub line: usize,
    /// The full text, including any comment.
    pub text: String,
    /// The output shown below the command.
    pub output: String,
}

/// One command with its arguments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Invocation {
    /// The line number, counted from 1.
    pub line: usize,
    /// The program and its arguments, without quotes.
    pub words: Vec<String>,
    /// The command may be incomplete: it contains an ellipsis, or it is inline code.
    pub is_partial: bool,
}

/// A document split into code blocks and prose. Empty lines replace the blocks in the prose.
#[derive(Debug, Clone, Default)]
pub struct Document {
    /// The code blocks, in order.
    pub blocks: Vec<Block>,
    /// The lines outside of blocks.
    pub prose: Vec<String>,
}

impl Document {
    /// Reads Markdown.
    pub fn parse(text: &str) -> Self {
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
    pub fn command_lines(&self) -> Vec<CommandLine> {
        let mut all: Vec<CommandLine> = Vec::new();
        for block in &self.blocks {
            let session = ["console", ""].contains(&block.info.first().map_or("", String::as_str));
            if !session && !block.is("sh") {
                continue;
            }
            let (mut begun, mut continues) = (false, false);
            for (line, text) in (block.line..).zip(block.text.lines()) {
                let text = match (continues || !session, text.get(..2)) {
                    (true, _) => text,
                    (false, Some("$ " | "# ")) => text.get(2..).unwrap_or_default(),
                    (false, _) => {
                        all.iter_mut().last().filter(|_| begun).into_iter().for_each(|last| {
                            last.output.push_str(text);
                            last.output.push('\n');
                        });
                        continue;
                    }
                };
                let (part, more) = text.strip_suffix('\\').map_or((text, false), |part| (part, true));
                match all.last_mut().filter(|_| continues) {
                    Some(last) => last.text.push_str(part),
                    None => all.push(CommandLine { line, text: part.to_owned(), output: String::new() }),
                }
                (begun, continues) = (true, more);
            }
        }
        all
    }

    /// Returns every command in the code blocks.
    pub fn commands(&self) -> Vec<Invocation> {
        let lines = self.command_lines();
        let commands = lines.iter().flat_map(|command| {
            simple_commands(&command.text).into_iter().filter_map(|words| invocation(command.line, words))
        });
        commands.collect()
    }

    /// Returns the inline code that starts with one of `programs`.
    pub fn inline_commands(&self, programs: &[&str]) -> Vec<Invocation> {
        let mut all = Vec::new();
        // A span may go over the end of a line, but not over the end of a paragraph.
        for (line, paragraph) in paragraphs(&self.prose) {
            for (place, span) in code_spans(&paragraph) {
                let here = line + paragraph.get(..place).unwrap_or_default().matches('\n').count();
                let begins = |program: &&str| span.split_whitespace().next() == Some(*program);
                if programs.iter().any(begins) {
                    let commands = simple_commands(&span.replace('\n', " "));
                    let found = commands.into_iter().filter_map(|words| invocation(here, words));
                    all.extend(found.map(|shown| Invocation { is_partial: true, ..shown }));
                }
            }
        }
        all
    }
}

fn paragraphs(prose: &[String]) -> Vec<(usize, String)> {
    let mut all: Vec<(usize, String)> = Vec::new();
    let mut continues = false;
    for (index, line) in prose.iter().enumerate() {
        // A row of a table is a paragraph of its own.
        let alone = line.trim_start().starts_with('|');
        if line.trim().is_empty() {
            continues = false;
            continue;
        }
        match all.last_mut().filter(|_| continues && !alone) {
            Some((_, text)) => {
                text.push('\n');
                text.push_str(line);
            }
            None => all.push((index + 1, line.clone())),
        }
        continues = !alone;
    }
    all
}

/// Returns the offset and contents of each inline code span.
pub fn code_spans(text: &str) -> Vec<(usize, &str)> {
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
fn invocation(line: usize, mut words: Vec<String>) -> Option<Invocation> {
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
    let is_partial = words.len() < all;
    let program = name(words.first()?);
    if let Some(first) = words.first_mut() {
        *first = program;
    }
    Some(Invocation { line, words, is_partial })
}

fn is_variable((name, _): (&str, &str)) -> bool {
    !name.is_empty() && name.chars().all(|letter| letter.is_ascii_uppercase() || letter == '_')
}

/// A shell token.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Token {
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
    for token in tokens(line) {
        match token {
            Token::End => commands.push(Vec::new()),
            Token::Redirection => to_file = true,
            Token::Word(_) if std::mem::take(&mut to_file) => {}
            Token::Word(word) => {
                commands.iter_mut().last().into_iter().for_each(|last| last.push(word.clone()))
            }
        }
    }
    commands.retain(|command| !command.is_empty());
    commands
}

fn tokens(line: &str) -> Vec<Token> {
    let mut tokens = Vec::new();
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
            (None, '&') if word.is_none() && tokens.last() == Some(&Token::Redirection) => {
                word = Some(letter.to_string());
            }
            (None, '|' | '&' | ';' | '(' | ')' | '<' | '>') => {
                let redirects = matches!(letter, '<' | '>');
                // In `2>`, the descriptor is part of the redirection.
                let number = begun.chars().all(|digit| digit.is_ascii_digit());
                tokens.extend(word.take().filter(|_| !(redirects && number)).map(Token::Word));
                tokens.push(if redirects { Token::Redirection } else { Token::End });
            }
            (None, _) if letter.is_whitespace() => tokens.extend(word.take().map(Token::Word)),
            _ => word.get_or_insert_default().push(letter),
        }
    }
    tokens.extend(word.map(Token::Word));
    tokens
}

/// Reads the Markdown files at the root and below `docs`.
pub fn documents(root: &Path) -> std::io::Result<Vec<(PathBuf, String)>> {
    let mut dirs = vec![root.join("docs")];
    let mut files: Vec<PathBuf> = ["README.md", "README.zh-CN.md", "ARCHITECTURE.md", "CONTRIBUTING.md"]
        .iter()
        .map(|name| root.join(name))
        .collect();
    while let Some(dir) = dirs.pop() {
        for entry in std::fs::read_dir(dir)? {
            let path = entry?.path();
            if path.is_dir() {
                dirs.push(path);
            } else if path.extension().is_some_and(|extension| extension == "md") {
                files.push(path);
            }
        }
    }
    files.sort();
    files.into_iter().map(|path| std::fs::read_to_string(&path).map(|text| (path, text))).collect()
}

#[test]
fn attaches_output_to_its_command() {
    let text = "```console\nstray\n$ a \\\n  b   # why\none\n\n  two\n# c\n```\n```sh\nd\ne\n```\n";
    let lines = Document::parse(text).command_lines();
    let parsed: Vec<_> = lines.iter().map(|it| (it.line, it.text.as_str(), it.output.as_str())).collect();
    assert_eq!(parsed, [(3, "a   b   # why", "one\n\n  two\n"), (8, "c", ""), (11, "d", ""), (12, "e", "")]);
}
