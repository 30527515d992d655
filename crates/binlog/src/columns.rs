//! The stored sizes of column values, which are needed to split a row event into rows.

use crate::bytes::Bytes;

/// The size of a column's values in a row image.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Width {
    Fixed(usize),
    /// The value follows a length of this many bytes.
    Prefixed(usize),
}

impl Width {
    /// Reads the metadata of one column from a table map. Returns `None` for an unknown type.
    pub(crate) fn read(column_type: u8, metadata: &mut Bytes) -> Option<Self> {
        let mut next = || metadata.u8().map(usize::from);
        let string = |is_long: bool| Self::Prefixed(1 + usize::from(is_long));
        let decimal = |digits: usize| digits / 9 * 4 + (digits % 9).div_ceil(2);
        Some(match column_type {
            1 | 13 => Self::Fixed(1),                         // TINYINT, YEAR
            2 => Self::Fixed(2),                              // SMALLINT
            9 | 10 | 14 => Self::Fixed(3),                    // MEDIUMINT, DATE
            3 => Self::Fixed(4),                              // INT
            8 => Self::Fixed(8),                              // BIGINT
            4 | 5 => Self::Fixed(next()?),                    // FLOAT, DOUBLE
            16 => Self::Fixed(next()?.div_ceil(8) + next()?), // BIT
            17 => Self::Fixed(4 + next()?.div_ceil(2)),       // TIMESTAMP
            18 => Self::Fixed(5 + next()?.div_ceil(2)),       // DATETIME
            19 => Self::Fixed(3 + next()?.div_ceil(2)),       // TIME
            // VARCHAR, plain and compressed.
            15 | 141 => string(metadata.u16()? > 255),
            // Compressed BLOB, VECTOR, JSON, BLOB and GEOMETRY.
            140 | 242 | 245 | 252 | 255 => Self::Prefixed(next()?),
            246 => {
                let (precision, scale) = (next()?, next()?);
                Self::Fixed(decimal(precision.checked_sub(scale)?) + decimal(scale))
            }
            254 => match (next()?, next()?) {
                // ENUM and SET.
                (247 | 248, bytes) => Self::Fixed(bytes),
                // CHAR folds the high bits of its length into the type.
                (real_type, _) => string(real_type != 254),
            },
            _ => return None,
        })
    }
}

/// Returns whether a bitmap has the bit of this column.
pub(crate) fn has_bit(bitmap: &[u8], column: usize) -> bool {
    bitmap.get(column / 8).is_some_and(|byte| byte >> (column % 8) & 1 == 1)
}

/// Takes one full row image.
pub(crate) fn take_image<'a>(bytes: &mut Bytes<'a>, columns: &[Width]) -> Option<&'a [u8]> {
    let start = bytes.0;
    let nulls = bytes.take(columns.len().div_ceil(8))?;
    for (_, width) in columns.iter().enumerate().filter(|(column, _)| !has_bit(nulls, *column)) {
        let length = match *width {
            Width::Fixed(length) => length,
            Width::Prefixed(prefix) => usize::try_from(bytes.number(prefix)?).ok()?,
        };
        bytes.take(length)?;
    }
    start.get(..start.len() - bytes.0.len()).filter(|image| !image.is_empty())
}
