//! Tells built-in functions from stored ones.

use std::sync::LazyLock;

/// Keywords, types and common built-in functions that can precede a parenthesis. Any other name is treated as a stored
/// function, which only makes the port more careful.
const BUILT_IN: &str = "abs against all and any as avg between bin_to_uuid binary by case cast ceil ceiling char char_length \
    coalesce concat concat_ws connection_id convert convert_tz count curdate current_date current_role current_timestamp \
    current_user curtime database date date_add date_format date_sub datediff datetime day decimal dense_rank distinct do else \
    except exists extract field find_in_set floor format found_rows from from_unixtime greatest group_concat having hex hour if \
    ifnull in index instr intersect interval is_free_lock is_used_lock isnull join json_array json_arrayagg json_contains json_extract json_length \
    json_object json_objectagg json_set json_unquote json_value key lag last_insert_id lateral lead least left length like \
    locate lower lpad ltrim match max md5 min minute mod month not now nullif on or over partition pow quote rand rank repeat \
    replace right round row row_count row_number rpad rtrim schema select sha1 sha2 sleep str_to_date substr substring \
    substring_index sum sysdate then time timediff timestamp timestampadd timestampdiff trim truncate unhex union \
    unix_timestamp upper user using utc_timestamp uuid uuid_to_bin value values version when where year";

pub(super) fn is_built_in(name: &[u8]) -> bool {
    static SORTED: LazyLock<Vec<&str>> = LazyLock::new(|| {
        let mut names: Vec<_> = BUILT_IN.split(' ').collect();
        names.sort_unstable();
        names
    });
    SORTED.binary_search_by(|known| known.bytes().cmp(name.iter().map(u8::to_ascii_lowercase))).is_ok()
}
