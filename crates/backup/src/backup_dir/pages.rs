//! The checksums of InnoDB's own pages, checked while a file is read anyway.
//!
//! A server that starts on a copy reads only the pages that it needs. This sees the others: a page that was torn or
//! overwritten on the source's disk before it was copied, which a checksum made afterwards would only preserve.

use std::path::Path;

/// The page header starts with the checksum and the page number, and has the page type at offset 24.
const HEADER_BYTES: usize = 38;
const TRAILER_BYTES: usize = 8;
/// Tablespace flags in the first page.
const FLAGS_AT: usize = 38 + 16;
/// Page types that are transformed after checksumming: compressed, encrypted, both, and encrypted R-tree.
const TRANSFORMED_PAGE_TYPES: [u16; 4] = [14, 15, 16, 17];
/// The flag for MariaDB's `full_crc32` format, which ends each page with its checksum. The classic format never sets
/// this bit, which is the top bit of a size field there.
const FULL_CRC32: u32 = 1 << 4;
/// The page type bit that marks a compressed, shorter page in the `full_crc32` format.
const COMPRESSED: u16 = 1 << 15;

/// Verifies the pages of one file. Every chunk except the last must hold whole pages.
pub(super) struct PageCheck {
    /// `None`: not a tablespace, or one whose pages are not checked.
    state: Option<State>,
}

enum State {
    /// The page format has not been read yet.
    Beginning,
    Pages {
        form: PageFormat,
        number: u64,
    },
}

/// The page size and checksum format of a tablespace.
#[derive(Clone, Copy)]
struct PageFormat {
    page_bytes: usize,
    is_full_crc32: bool,
}

impl PageCheck {
    pub(super) fn new(path: &Path) -> Self {
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        // Further files of the system tablespace have no header that gives their page format.
        let is_tablespace =
            name.ends_with(".ibd") || name.ends_with(".ibu") || name == "ibdata1" || name.starts_with("undo");
        Self { state: is_tablespace.then_some(State::Beginning) }
    }

    /// Verifies the next chunk. The error names the first page with a wrong checksum.
    pub(super) fn feed(&mut self, bytes: &[u8]) -> Result<(), DamagedPage> {
        if let Some(State::Beginning) = self.state {
            self.state = form(bytes).map(|form| State::Pages { form, number: 0 });
        }
        let Some(State::Pages { form: PageFormat { page_bytes, is_full_crc32 }, number }) = &mut self.state
        else {
            return Ok(());
        };
        for page in bytes.chunks(*page_bytes) {
            let has_valid_checksum = if *is_full_crc32 { has_valid_full_crc32 } else { has_valid_checksum };
            if page.len() == *page_bytes && !has_valid_checksum(page) {
                return Err(DamagedPage(*number));
            }
            *number += 1;
        }
        Ok(())
    }
}

/// The number of a page with a wrong checksum.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "page {0} is damaged: its checksum is wrong; the source's disk may be at fault (CHECK TABLE there identifies the table)"
)]
pub(super) struct DamagedPage(u64);

/// Reads the page format from the tablespace flags. Returns `None` for ROW_FORMAT=COMPRESSED and for encrypted
/// tablespaces, whose pages are stored differently.
fn form(first: &[u8]) -> Option<PageFormat> {
    let flags = u32::from_be_bytes(first.get(FLAGS_AT..FLAGS_AT + 4)?.try_into().ok()?);
    if flags & FULL_CRC32 != 0 {
        let page_bytes = Some(flags & 0xf).filter(|size| (3..=7).contains(size)).map(|size| 512 << size)?;
        return Some(PageFormat { page_bytes, is_full_crc32: true });
    }
    let (compressed, size, encrypted) = (flags >> 1 & 0xf, flags >> 6 & 0xf, flags >> 13 & 1);
    if compressed != 0 || encrypted != 0 {
        return None;
    }
    // 0 stands for 16 KiB, else 512 << n.
    let page_bytes = match size {
        0 => 16384,
        3..=7 => 512 << size,
        _ => return None,
    };
    Some(PageFormat { page_bytes, is_full_crc32: false })
}

fn has_valid_full_crc32(page: &[u8]) -> bool {
    let Some((body, stored)) = page.split_last_chunk::<4>() else { return true };
    let kind = page.get(24..26).map_or(0, |bytes| u16::from_be_bytes([bytes[0], bytes[1]]));
    kind & COMPRESSED != 0
        || crc32c::crc32c(body) == u32::from_be_bytes(*stored)
        || page.iter().all(|byte| *byte == 0)
}

fn has_valid_checksum(page: &[u8]) -> bool {
    let number =
        |at: usize| -> Option<u32> { Some(u32::from_be_bytes(page.get(at..at + 4)?.try_into().ok()?)) };
    let kind = page.get(24..26).map(|bytes| u16::from_be_bytes([bytes[0], bytes[1]]));
    if kind.is_some_and(|kind| TRANSFORMED_PAGE_TYPES.contains(&kind)) {
        return true;
    }
    let (Some(stored), Some(header), Some(body)) =
        (number(0), page.get(4..26), page.get(HEADER_BYTES..page.len().saturating_sub(TRAILER_BYTES)))
    else {
        return true;
    };
    if stored == crc32c::crc32c(header) ^ crc32c::crc32c(body) {
        return true;
    }
    // Accept pages that were never written, and those of a server with checksums disabled.
    const NONE: u32 = 0xDEAD_BEEF;
    stored == NONE || page.iter().all(|byte| *byte == 0) || stored == fold(header).wrapping_add(fold(body))
}

/// The hash of `innodb_checksum_algorithm=innodb`. Pages keep it until they are written again, also after upgrades.
fn fold(bytes: &[u8]) -> u32 {
    bytes.iter().map(|byte| u32::from(*byte)).fold(0, |hash, byte| {
        let mixed = ((hash ^ byte ^ 1_653_893_711) << 8).wrapping_add(hash);
        (mixed ^ 1_463_735_687).wrapping_add(byte)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(number: u8) -> Vec<u8> {
        let mut page = vec![0; 16384];
        page[7] = number;
        page[100] = 7;
        let sum = crc32c::crc32c(&page[4..26]) ^ crc32c::crc32c(&page[38..16384 - 8]);
        page[..4].copy_from_slice(&sum.to_be_bytes());
        page
    }

    #[test]
    fn a_damaged_page_is_named() {
        let good: Vec<u8> = (0..4).flat_map(page).chain(vec![0; 16384]).collect();
        let check = |bytes: &[u8], name: &str| {
            PageCheck::new(Path::new(name)).feed(bytes).map_err(|page| page.to_string())
        };
        assert_eq!(check(&good, "d/t.ibd"), Ok(()));
        let mut bad = good.clone();
        bad[3 * 16384 + 5000] ^= 1;
        assert!(check(&bad, "d/t.ibd").expect_err("damaged").contains("page 3"));
        assert_eq!(check(&bad, "ib_buffer_pool"), Ok(()), "no tablespace");
        // Compressed tables are stored in another form.
        bad[FLAGS_AT + 3] = 4 << 1;
        assert_eq!(check(&bad, "d/t.ibd"), Ok(()));
        assert_eq!(check(&[1, 2, 3], "d/t.ibd"), Ok(()));
    }

    #[test]
    fn verifies_full_crc32_pages() {
        let page = |number: u8| {
            let mut page = vec![number; 16384];
            page[24..26].copy_from_slice(&[0, 2]);
            // The flags for 16 KiB pages in the `full_crc32` format.
            page[FLAGS_AT..FLAGS_AT + 4].copy_from_slice(&21_u32.to_be_bytes());
            let sum = crc32c::crc32c(&page[..16380]);
            page[16380..].copy_from_slice(&sum.to_be_bytes());
            page
        };
        let mut pages: Vec<u8> = (0..3).flat_map(page).collect();
        let check =
            |bytes: &[u8]| PageCheck::new(Path::new("d/t.ibd")).feed(bytes).map_err(|page| page.to_string());
        assert_eq!(check(&pages), Ok(()));
        pages[2 * 16384 + 9000] ^= 1;
        assert!(check(&pages).expect_err("damaged").contains("page 2"));
        pages[2 * 16384 + 24] |= 0x80;
        assert_eq!(check(&pages), Ok(()), "a compressed page ends earlier");
    }
}
