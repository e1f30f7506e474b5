//! Parses DNS requests and builds replies.

use std::net::IpAddr;

use hickory_proto::ProtoError;
use hickory_proto::op::{Edns, Header, Message, MessageType, Metadata, OpCode, Query, ResponseCode};
use hickory_proto::rr::rdata::{A, AAAA, CNAME, NS, PTR, SOA, SRV, TXT};
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};
use hickory_proto::serialize::binary::{BinDecodable, BinDecoder, BinEncodable, BinEncoder};
use xebec_node_plan::network::dns::{Answer, QueryType, Question, RecordData, SoaData};

use super::Transport;

/// In seconds. Clients may keep using an outdated record for this long.
const TTL: u32 = 5;
/// Fits in one packet on nearly every network path. A longer reply is truncated and flagged, so that the client retries
/// over TCP.
const MAX_UDP_PAYLOAD: u16 = 1232;
/// The reverse lookup zones.
const REVERSE_ZONES: [&str; 2] = ["in-addr.arpa", "ip6.arpa"];

/// Parses a request with exactly one question. On failure returns the error reply to send, or `None` if the packet gets
/// no reply.
pub(super) fn read(packet: &[u8]) -> Result<Message, Option<Vec<u8>>> {
    let header = Header::read(&mut BinDecoder::new(packet)).map_err(|_| None)?;
    if header.message_type == MessageType::Response {
        return Err(None);
    }
    let reject = |code| Err(Message::error_msg(header.id, header.op_code, code).to_vec().ok());
    if header.op_code != OpCode::Query {
        return reject(ResponseCode::NotImp);
    }
    match Message::from_vec(packet) {
        Ok(message) if message.queries.len() != 1 => reject(ResponseCode::FormErr),
        Ok(message) if message.queries[0].query_class != DNSClass::IN => reject(ResponseCode::Refused),
        Ok(message) => Ok(message),
        Err(_) => reject(ResponseCode::FormErr),
    }
}

/// Converts a query into the form that is looked up in the cluster zone.
pub(super) fn question(query: &Query) -> Question {
    let label = |label: &[u8]| String::from_utf8_lossy(label).to_ascii_lowercase();
    let kind = match query.query_type {
        RecordType::A => QueryType::A,
        RecordType::AAAA => QueryType::Aaaa,
        RecordType::CNAME => QueryType::Cname,
        RecordType::NS => QueryType::Ns,
        RecordType::PTR => QueryType::Ptr,
        RecordType::SOA => QueryType::Soa,
        RecordType::SRV => QueryType::Srv,
        RecordType::TXT => QueryType::Txt,
        _ => QueryType::Other,
    };
    Question { labels: query.name.iter().map(label).collect(), kind }
}

/// Encodes a request that this server originates.
pub(super) fn request(query: Query) -> Result<Vec<u8>, ProtoError> {
    let (mut request, mut edns) = (Message::query(), Edns::new());
    edns.set_max_payload(MAX_UDP_PAYLOAD);
    request.metadata.recursion_desired = true;
    request.add_query(query).set_edns(edns);
    request.to_vec()
}

/// Returns a reply to `request` without any records.
pub(super) fn reply(request: &Message, code: ResponseCode) -> Message {
    let mut reply = Message::response(request.id, request.op_code);
    reply.metadata = Metadata::response_from_request(&request.metadata);
    reply.metadata.recursion_available = true;
    reply.metadata.response_code = code;
    reply.queries.clone_from(&request.queries);
    if request.edns.is_some() {
        let mut edns = Edns::new();
        edns.set_max_payload(MAX_UDP_PAYLOAD);
        reply.set_edns(edns);
    }
    reply
}

/// Returns the reply that the name exists, but has no records of the requested type.
pub(super) fn no_data(request: &Message, zone: (&str, &SoaData)) -> Result<Message, ProtoError> {
    let mut reply = reply(request, ResponseCode::NoError);
    reply.metadata.authoritative = true;
    reply.add_authority(negative_answer_soa(&request.queries[0], zone)?);
    Ok(reply)
}

/// Adds the answer to `query`. Returns the CNAME target to resolve next, if the answer is an alias and the query type
/// is not CNAME.
pub(super) fn add(
    reply: &mut Message,
    query: &Query,
    answer: Answer,
    zone: (&str, &SoaData),
) -> Result<Option<Name>, ProtoError> {
    let before = reply.answers.len();
    reply.metadata.authoritative = true;
    match answer {
        Answer::Records { answers, additionals } => {
            for data in answers {
                reply.add_answer(record(query.name.clone(), data)?);
            }
            for (host, address) in additionals {
                reply.add_additional(record(name(&host)?, RecordData::Address(address))?);
            }
        }
        Answer::Rewritten(other) => {
            reply.add_answer(record(query.name.clone(), RecordData::Cname(other))?);
        }
        Answer::NoName => reply.metadata.response_code = ResponseCode::NXDomain,
        Answer::NotYet | Answer::Elsewhere(_) | Answer::Nowhere => {
            reply.metadata.response_code = ResponseCode::ServFail;
        }
    }
    match reply.answers[before..].last().map(|last| &last.data) {
        Some(RData::CNAME(alias)) if query.query_type != RecordType::CNAME => return Ok(Some(alias.0.clone())),
        None if reply.metadata.response_code != ResponseCode::ServFail => {
            let soa = negative_answer_soa(query, zone)?;
            reply.add_authority(soa);
        }
        _ => {}
    }
    Ok(None)
}

/// Returns the SOA record for a negative answer. It lets resolvers cache the answer, and sets for how long.
fn negative_answer_soa(query: &Query, (domain, authority): (&str, &SoaData)) -> Result<Record, ProtoError> {
    let zones = [name(REVERSE_ZONES[0])?, name(REVERSE_ZONES[1])?, name(domain)?];
    let zone = zones.into_iter().find(|zone| zone.zone_of(&query.name));
    record(zone.unwrap_or_else(|| query.name.clone()), RecordData::Soa(authority.clone()))
}

fn record(owner: Name, data: RecordData) -> Result<Record, ProtoError> {
    let data = match data {
        RecordData::Address(IpAddr::V4(address)) => RData::A(A(address)),
        RecordData::Address(IpAddr::V6(address)) => RData::AAAA(AAAA(address)),
        RecordData::Cname(other) => RData::CNAME(CNAME(name(&other)?)),
        RecordData::Ns(server) => RData::NS(NS(name(&server)?)),
        RecordData::Ptr(other) => RData::PTR(PTR(name(&other)?)),
        // Refresh, retry and expire only matter to secondary servers, and there are none.
        RecordData::Soa(SoaData { server, mailbox, serial }) => {
            RData::SOA(SOA::new(name(&server)?, name(&mailbox)?, serial, 7200, 1800, 86_400, TTL))
        }
        RecordData::Srv { weight, port, target } => RData::SRV(SRV::new(0, weight, port, name(&target)?)),
        RecordData::Txt(text) => {
            RData::TXT(TXT::try_new([text.as_bytes()].into_iter()).expect("the text is short enough for a TXT record"))
        }
    };
    Ok(Record::from_rdata(owner, TTL, data))
}

/// Parses a fully qualified name.
fn name(text: &str) -> Result<Name, ProtoError> {
    Name::from_labels(text.split('.').map(str::as_bytes))
}

/// Rotates the address records for round-robin DNS: many clients use only the first.
pub(super) fn rotate_addresses(reply: &mut Message, steps: usize) {
    let is_address = |record: &Record| matches!(record.record_type(), RecordType::A | RecordType::AAAA);
    if let Some(first) = reply.answers.iter().position(is_address) {
        let addresses = &mut reply.answers[first..];
        addresses.rotate_left(steps % addresses.len());
    }
}

/// Whether a reply depends only on the cluster's records. A CNAME may point outside the cluster, and multiple addresses
/// are rotated.
pub(super) fn is_cacheable(reply: &Message) -> bool {
    let is_plain = match reply.answers.as_slice() {
        [] => true,
        [only] => only.record_type() != RecordType::CNAME,
        _ => false,
    };
    is_plain && reply.response_code != ResponseCode::ServFail
}

/// Prepares an upstream reply for the client. A reply received over a stream may be too long for a datagram.
pub(super) fn relay(reply: Vec<u8>, request: &Message, transport: Transport) -> Option<Vec<u8>> {
    if transport == Transport::Tcp || reply.len() <= usize::from(request.max_payload()) {
        return Some(reply);
    }
    encode(&Message::from_vec(&reply).ok()?, request, transport)
}

/// Encodes the reply, truncated to the size that the client accepts.
pub(super) fn encode(reply: &Message, request: &Message, transport: Transport) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(512);
    let mut encoder = BinEncoder::new(&mut bytes);
    encoder.set_max_size(match transport {
        Transport::Udp => request.max_payload().min(MAX_UDP_PAYLOAD),
        Transport::Tcp => u16::MAX,
    });
    let result = reply.emit(&mut encoder);
    result.inspect_err(|error| tracing::warn!(%error, "failed to encode DNS response")).ok()?;
    Some(bytes)
}
