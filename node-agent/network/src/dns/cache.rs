//! Cache of recent replies from upstream resolvers.
//!
//! The key is the whole request except its ID, so a reply is only reused for an identical request. The cache has two
//! generations: when the young one is full, it replaces the old one, which is dropped.

use std::collections::HashMap;
use std::time::Instant;

/// Maximum number of replies in each generation.
const GENERATION_SIZE: usize = 4096;
/// In bytes. Larger replies are rare, and would make the cache's memory use hard to predict.
const MAX_REPLY_SIZE: usize = 2048;
/// In seconds. Changes to external names should be visible soon; the cache only has to absorb bursts.
const MAX_TTL: u32 = 30;

const HEADER_LEN: usize = 12;
const TRUNCATED: u8 = 0x02;
const NXDOMAIN: u8 = 3;
/// Record type of the EDNS pseudo-record, which belongs to the message and not to a name.
const OPT: u16 = 41;
/// Record type that carries a zone's TTL for negative answers.
const SOA: u16 = 6;

#[derive(Default)]
pub(crate) struct Cache {
    young: HashMap<Box<[u8]>, CachedReply>,
    old: HashMap<Box<[u8]>, CachedReply>,
}

struct CachedReply {
    reply: Vec<u8>,
    stored_at: Instant,
    /// Byte offsets of the records' TTL fields in `reply`.
    ttl_offsets: Vec<usize>,
    /// How long the reply may be cached, in seconds.
    ttl: u32,
}

impl Cache {
    /// Returns the cached reply with the request's ID, and with its TTLs reduced by its age.
    pub(crate) fn get(&self, request: &[u8], now: Instant) -> Option<Vec<u8>> {
        let (id, key) = request.split_at_checked(2)?;
        let entry = self.young.get(key).or_else(|| self.old.get(key))?;
        let age = u32::try_from(now.saturating_duration_since(entry.stored_at).as_secs()).ok()?;
        (age < entry.ttl).then(|| {
            let mut reply = entry.reply.clone();
            reply[..2].copy_from_slice(id);
            entry
                .ttl_offsets
                .iter()
                .for_each(|offset| set_ttl(&mut reply, *offset, ttl(&entry.reply, *offset).saturating_sub(age)));
            reply
        })
    }

    /// Stores the reply if it is cacheable.
    pub(crate) fn put(&mut self, request: &[u8], reply: &[u8], now: Instant) {
        let Some((key, entry)) = request.get(2..).zip(cache_entry(reply, now)) else { return };
        if self.young.len() >= GENERATION_SIZE {
            self.old = std::mem::take(&mut self.young);
        }
        self.young.insert(key.into(), entry);
    }
}

/// Builds a cache entry. Only complete NOERROR and NXDOMAIN replies are cacheable.
fn cache_entry(reply: &[u8], now: Instant) -> Option<CachedReply> {
    let (flags, code) = (*reply.get(2)?, *reply.get(3)? & 0x0f);
    if reply.len() > MAX_REPLY_SIZE || flags & TRUNCATED != 0 || !matches!(code, 0 | NXDOMAIN) {
        return None;
    }
    let (ttl_offsets, ttl) = ttl_offsets(reply)?;
    Some(CachedReply { reply: reply.to_vec(), stored_at: now, ttl_offsets, ttl })
}

/// Returns the offsets of the records' TTL fields and how long the message may be cached, or `None` if it is incomplete
/// or has no records. The last field of an SOA record is the TTL of negative answers (RFC 2308).
fn ttl_offsets(message: &[u8]) -> Option<(Vec<usize>, u32)> {
    let mut offset = HEADER_LEN;
    for _ in 0..read_u16(message, 4)? {
        offset = skip_name(message, offset)? + 4;
    }
    let records =
        [6, 8, 10].into_iter().map(|count| read_u16(message, count).map(usize::from)).sum::<Option<usize>>()?;
    let (mut ttl_offsets, mut min_ttl) = (Vec::new(), MAX_TTL);
    for _ in 0..records {
        offset = skip_name(message, offset)?;
        let (kind, end) = (read_u16(message, offset)?, offset + 10 + usize::from(read_u16(message, offset + 8)?));
        if kind != OPT {
            ttl_offsets.push(offset + 4);
            min_ttl = min_ttl.min(ttl(message, offset + 4));
        }
        if kind == SOA {
            min_ttl = min_ttl.min(ttl(message, end - 4));
        }
        offset = end;
    }
    (offset <= message.len() && !ttl_offsets.is_empty()).then_some((ttl_offsets, min_ttl))
}

/// Returns the offset just past the name that starts at `offset`.
pub(super) fn skip_name(message: &[u8], mut offset: usize) -> Option<usize> {
    loop {
        match *message.get(offset)? {
            0 => return Some(offset + 1),
            // A compression pointer ends the name.
            0xc0.. => return Some(offset + 2),
            length => offset += 1 + usize::from(length),
        }
    }
}

fn read_u16(message: &[u8], offset: usize) -> Option<u16> {
    Some(u16::from_be_bytes(message.get(offset..offset + 2)?.try_into().ok()?))
}

fn ttl(message: &[u8], offset: usize) -> u32 {
    let bytes = message.get(offset..offset + 4).and_then(|bytes| bytes.try_into().ok());
    bytes.map_or(0, u32::from_be_bytes)
}

fn set_ttl(message: &mut [u8], offset: usize, ttl: u32) {
    if let Some(bytes) = message.get_mut(offset..offset + 4) {
        bytes.copy_from_slice(&ttl.to_be_bytes());
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use hickory_proto::op::{Edns, Message, OpCode, Query, ResponseCode};
    use hickory_proto::rr::rdata::{A, SOA};
    use hickory_proto::rr::{Name, RData, Record, RecordType};

    use super::*;

    /// Returns a request for `name` and a reply whose record has the given TTL.
    fn request_and_reply(name: &str, ttl: u32) -> (Vec<u8>, Vec<u8>) {
        let name = Name::from_ascii(name).unwrap();
        let mut request = Message::query();
        request.add_query(Query::query(name.clone(), RecordType::A)).set_edns(Edns::new());
        let mut reply = Message::response(request.id, OpCode::Query);
        reply.add_query(request.queries[0].clone()).set_edns(Edns::new());
        reply.add_answer(Record::from_rdata(name, ttl, RData::A(A::new(192, 0, 2, 1))));
        (request.to_vec().unwrap(), reply.to_vec().unwrap())
    }

    #[test]
    fn cached_reply_ttl_decreases_until_it_expires() {
        let (mut cache, start) = (Cache::default(), Instant::now());
        let (mut request, reply) = request_and_reply("www.example.com.", 20);
        cache.put(&request, &reply, start);
        request[..2].copy_from_slice(&[7, 8]);
        let aged = cache.get(&request, start + Duration::from_secs(5)).unwrap();
        let message = Message::from_vec(&aged).unwrap();
        assert_eq!((message.id, message.answers[0].ttl), (0x0708, 15));
        assert_eq!(cache.get(&request, start + Duration::from_secs(20)), None);
        let (_, other) = request_and_reply("www.example.org.", 20);
        assert_eq!(cache.get(&other, start), None);
    }

    #[test]
    fn negative_answer_is_cached_for_the_soa_minimum_ttl() {
        let (mut cache, now) = (Cache::default(), Instant::now());
        let (request, _) = request_and_reply("none.example.com.", 20);
        let parsed = Message::from_vec(&request).unwrap();
        let mut reply = Message::response(parsed.id, OpCode::Query);
        reply.metadata.response_code = ResponseCode::NXDomain;
        let zone = Name::from_ascii("example.com.").unwrap();
        let soa = SOA::new(zone.clone(), zone.clone(), 1, 7200, 1800, 86_400, 3);
        reply.add_query(parsed.queries[0].clone()).add_authority(Record::from_rdata(zone, 20, RData::SOA(soa)));
        cache.put(&request, &reply.to_vec().unwrap(), now);
        let is_cached = |seconds| cache.get(&request, now + Duration::from_secs(seconds)).is_some();
        assert_eq!([2, 3].map(is_cached), [true, false]);
    }

    #[test]
    fn errors_and_truncated_replies_are_not_cached() {
        let now = Instant::now();
        let (_, reply) = request_and_reply("www.example.com.", 20);
        assert!(cache_entry(&reply, now).is_some());
        assert!((0..reply.len()).all(|length| cache_entry(&reply[..length], now).is_none()));
        let mut truncated = reply.clone();
        truncated[2] |= TRUNCATED;
        assert!(cache_entry(&truncated, now).is_none());
        let failed = Message::error_msg(1, OpCode::Query, ResponseCode::ServFail).to_vec().unwrap();
        assert!(cache_entry(&failed, now).is_none());
    }

    #[test]
    fn the_cache_is_bounded() {
        let (mut cache, now) = (Cache::default(), Instant::now());
        let (_, reply) = request_and_reply("www.example.com.", 20);
        for index in 0..3 * GENERATION_SIZE {
            cache.put(&[&[0, 0][..], &index.to_be_bytes()].concat(), &reply, now);
        }
        assert!(cache.young.len() + cache.old.len() <= 2 * GENERATION_SIZE);
        assert!(cache.get(&[&[0, 0][..], &(3 * GENERATION_SIZE - 1).to_be_bytes()].concat(), now).is_some());
    }
}
