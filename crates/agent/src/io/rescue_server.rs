//! W2, the donor's side: sends a candidate the transactions that it lacks.

use super::Context;
use super::binlog::POSITION_LIMITS;
use std::io::SeekFrom;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncSeekExt};
use xenon_api::BinlogTailHead;
use xenon_channel::{Bytes, StreamWriter};
use xenon_gtid::GtidSet;
use xenon_mysqld::{FileRange, binlog_tail_outside, relay_ranges, replica_tail};
use xenon_node::{Input, TAIL_SERVE_TIMEOUT, TailRequest, TailSource};
use xenon_plan::HostError;

const CHUNK_BYTES: usize = 64 << 10;

/// Sends the tail, or the reason why there is none. Whole transactions only.
pub(super) async fn serve(context: Arc<Context>, order: Box<TailRequest>, mut writer: StreamWriter) {
    let writing = write(&order, &mut writer);
    let written = match tokio::time::timeout(TAIL_SERVE_TIMEOUT, writing).await {
        Ok(written) => written,
        Err(_) => Err(format!("it took longer than {} s", TAIL_SERVE_TIMEOUT.as_secs()).into()),
    };
    let result = match written {
        Ok(served) => writer.finish().await.map(|()| served).map_err(HostError::of),
        Err(why) => {
            writer.fail(why.to_string()).await;
            Err(why)
        }
    };
    context.report(Input::TailServed(result)).await;
}

/// Sends the tail, and returns its transaction count and size in bytes.
async fn write(order: &TailRequest, writer: &mut StreamWriter) -> Result<(u64, u64), HostError> {
    let TailSource::Replica { required } = &order.source else {
        return write_of_dead_server(order, writer).await;
    };
    let tail = replica_tail(&order.paths, &order.skipped, required, POSITION_LIMITS).await;
    let tail = tail.map_err(HostError::of)?;
    send_files(order, tail.gtids, tail.count, &tail.files, writer).await
}

async fn write_of_dead_server(
    order: &TailRequest,
    writer: &mut StreamWriter,
) -> Result<(u64, u64), HostError> {
    let (paths, received, limits) = (&order.paths, &order.skipped, POSITION_LIMITS);
    let tail = binlog_tail_outside(paths, received, limits).await.map_err(HostError::of)?;
    let Some(tail) = tail else {
        return Err("this node's binary log has none of the transactions that the candidate lacks".into());
    };
    if let Some(inside) = tail.inside_after {
        return Err(format!(
            "this node's binary log does not end with the missing transactions: the candidate has {inside}, which \
             follows {}; rebuild one of the two",
            tail.gtids
        ).into());
    }
    if tail.gtids.count() != tail.count {
        return Err("some of the missing transactions have no GTID; rebuild one of the two nodes".into());
    }
    let files = relay_ranges(paths, &tail, limits).await.map_err(HostError::of)?;
    let sent = send_files(order, tail.gtids.clone(), tail.count, &files, writer).await?;
    // If mysqld started meanwhile, it may have truncated the data that was sent.
    let again = relay_ranges(paths, &tail, limits).await.map_err(HostError::of)?;
    if again != files {
        return Err("the binary log here has changed while it was read".into());
    }
    Ok(sent)
}

async fn send_files(
    order: &TailRequest,
    gtids: GtidSet,
    transactions: u64,
    files: &[Vec<FileRange>],
    writer: &mut StreamWriter,
) -> Result<(u64, u64), HostError> {
    let lengths: Vec<u64> = files.iter().map(|ranges| ranges.iter().map(FileRange::bytes).sum()).collect();
    let bytes: u64 = lengths.iter().sum();
    if bytes > order.bytes_max {
        let hint = match order.source {
            TailSource::DeadServer => "start mysqld here, or rebuild this node from the leader",
            TailSource::Replica { .. } => "repair the applier here, or remove its delay",
        };
        return Err(format!(
            "{transactions} transactions of {bytes} bytes are missing, and {} are taken at most: {hint}",
            order.bytes_max
        )
        .into());
    }
    let head = BinlogTailHead { gtids, transactions, files: lengths };
    let mut line = serde_json::to_vec(&head).map_err(HostError::of)?;
    line.push(b'\n');
    send(writer, line).await?;
    for range in files.iter().flatten() {
        send_range(writer, range).await?;
    }
    Ok((transactions, bytes))
}

async fn send_range(writer: &mut StreamWriter, range: &FileRange) -> Result<(), HostError> {
    let io = |error: std::io::Error| format!("cannot read {}: {error}", range.path.display());
    let mut file = tokio::fs::File::open(&range.path).await.map_err(io)?;
    file.seek(SeekFrom::Start(range.from)).await.map_err(io)?;
    let mut left = range.bytes();
    while left > 0 {
        let wanted = usize::try_from(left).unwrap_or(CHUNK_BYTES).min(CHUNK_BYTES);
        let mut piece = vec![0; wanted];
        file.read_exact(&mut piece).await.map_err(io)?;
        send(writer, piece).await?;
        left -= wanted as u64;
    }
    Ok(())
}

async fn send(writer: &mut StreamWriter, bytes: Vec<u8>) -> Result<(), HostError> {
    writer.send(Bytes::from(bytes)).await.map_err(HostError::of)
}
