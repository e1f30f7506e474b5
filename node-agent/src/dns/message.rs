//! DNS messages: what is asked, and how the answer is said.

use std::net::IpAddr;

use hickory_proto::ProtoError;
use hickory_proto::op::{Edns, Header, Message, MessageType, Metadata, OpCode, Query, ResponseCode};
use hickory_proto::rr::rdata::{A, AAAA, CNAME, NS, PTR, SOA, SRV, TXT};
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};
use hickory_proto::serialize::binary::{BinDecodable, BinDecoder, BinEncodable, BinEncoder};
use xebec_node_plan::dns::{Answer, Authority, Data, Kind, Question};

use super::Transport;

/// Seconds for which others may remember an answer: so long they may go on with a name that has changed.
const TTL: u32 = 5;
/// What fits into a packet on nearly every way. A longer answer is cut, and says so; then it is asked for again by TCP.
const LARGEST_DATAGRAM: u16 = 1232;
/// The zones of addresses' names.
const REVERSE: [&str; 2] = ["in-addr.arpa", "ip6.arpa"];

/// A request that asks one question. Else the reply that says what is wrong with it, or nothing where there is nobody to reply to.
pub(super) fn read(packet: &[u8]) -> Result<Message, Option<Vec<u8>>> {
    let header = Header::read(&mut BinDecoder::new(packet)).map_err(|_| None)?;
    if header.message_type == MessageType::Response {
        return Err(None);
    }
    let refused = |code| Err(Message::error_msg(header.id, header.op_code, code).to_vec().ok());
    if header.op_code != OpCode::Query {
        return refused(ResponseCode::NotImp);
    }
    match Message::from_vec(packet) {
        Ok(message) if message.queries.len() != 1 => refused(ResponseCode::FormErr),
        Ok(message) if message.queries[0].query_class != DNSClass::IN => refused(ResponseCode::Refused),
        Ok(message) => Ok(message),
        Err(_) => refused(ResponseCode::FormErr),
    }
}

/// What is asked, as far as the cluster's names have an answer.
pub(super) fn question(query: &Query) -> Question {
    let label = |label: &[u8]| String::from_utf8_lossy(label).to_ascii_lowercase();
    let kind = match query.query_type {
        RecordType::A | RecordType::ANY => Kind::A,
        RecordType::AAAA => Kind::Aaaa,
        RecordType::CNAME => Kind::Cname,
        RecordType::NS => Kind::Ns,
        RecordType::PTR => Kind::Ptr,
        RecordType::SOA => Kind::Soa,
        RecordType::SRV => Kind::Srv,
        RecordType::TXT => Kind::Txt,
        _ => Kind::Other,
    };
    Question { labels: query.name.iter().map(label).collect(), kind }
}

/// A request of our own.
pub(super) fn request(query: Query) -> Result<Vec<u8>, ProtoError> {
    let (mut request, mut edns) = (Message::query(), Edns::new());
    edns.set_max_payload(LARGEST_DATAGRAM);
    request.metadata.recursion_desired = true;
    request.add_query(query).set_edns(edns);
    request.to_vec()
}

/// The reply to a request, which says nothing yet.
pub(super) fn reply(request: &Message, code: ResponseCode) -> Message {
    let mut reply = Message::response(request.id, request.op_code);
    reply.metadata = Metadata::response_from_request(&request.metadata);
    reply.metadata.recursion_available = true;
    reply.metadata.response_code = code;
    reply.queries.clone_from(&request.queries);
    if request.edns.is_some() {
        let mut edns = Edns::new();
        edns.set_max_payload(LARGEST_DATAGRAM);
        reply.set_edns(edns);
    }
    reply
}

/// Adds the answer to a query. Returns the name that it goes on at, where it is an alias and more was asked for than that.
pub(super) fn add(
    reply: &mut Message,
    query: &Query,
    answer: Answer,
    zone: (&str, &Authority),
) -> Result<Option<Name>, ProtoError> {
    let before = reply.answers.len();
    reply.metadata.authoritative = true;
    match answer {
        Answer::Records { answers, additionals } => {
            for data in answers {
                reply.add_answer(record(query.name.clone(), data)?);
            }
            for (host, address) in additionals {
                reply.add_additional(record(name(&host)?, Data::Address(address))?);
            }
        }
        Answer::Rewritten(other) => {
            reply.add_answer(record(query.name.clone(), Data::Cname(other))?);
        }
        Answer::NoName => reply.metadata.response_code = ResponseCode::NXDomain,
        Answer::NotYet | Answer::Elsewhere(_) | Answer::Nowhere => {
            reply.metadata.response_code = ResponseCode::ServFail;
        }
    }
    match reply.answers[before..].last().map(|last| &last.data) {
        Some(RData::CNAME(alias)) if query.query_type != RecordType::CNAME => return Ok(Some(alias.0.clone())),
        None if reply.metadata.response_code != ResponseCode::ServFail => {
            let denial = who_says_no(query, zone)?;
            reply.add_authority(denial);
        }
        _ => {}
    }
    Ok(None)
}

/// With this record, resolvers remember that there is nothing, and for how long.
fn who_says_no(query: &Query, (domain, authority): (&str, &Authority)) -> Result<Record, ProtoError> {
    let zones = [name(REVERSE[0])?, name(REVERSE[1])?, name(domain)?];
    let zone = zones.into_iter().find(|zone| zone.zone_of(&query.name));
    record(zone.unwrap_or_else(|| query.name.clone()), Data::Soa(authority.clone()))
}

fn record(owner: Name, data: Data) -> Result<Record, ProtoError> {
    let data = match data {
        Data::Address(IpAddr::V4(address)) => RData::A(A(address)),
        Data::Address(IpAddr::V6(address)) => RData::AAAA(AAAA(address)),
        Data::Cname(other) => RData::CNAME(CNAME(name(&other)?)),
        Data::Ns(server) => RData::NS(NS(name(&server)?)),
        Data::Ptr(other) => RData::PTR(PTR(name(&other)?)),
        // The middle ones are for servers that copy a zone, which nobody does here.
        Data::Soa(Authority { server, mailbox, serial }) => {
            RData::SOA(SOA::new(name(&server)?, name(&mailbox)?, serial, 7200, 1800, 86_400, TTL))
        }
        Data::Srv { weight, port, target } => RData::SRV(SRV::new(0, weight, port, name(&target)?)),
        Data::Txt(text) => RData::TXT(TXT::try_new([text.as_bytes()].into_iter()).expect("it is a short text")),
    };
    Ok(Record::from_rdata(owner, TTL, data))
}

/// The whole name that is written so.
fn name(text: &str) -> Result<Name, ProtoError> {
    Name::from_labels(text.split('.').map(str::as_bytes))
}

/// Begins the addresses at another one each time: many clients take the first.
pub(super) fn turn(reply: &mut Message, by: usize) {
    let is_address = |record: &Record| matches!(record.record_type(), RecordType::A | RecordType::AAAA);
    if let Some(first) = reply.answers.iter().position(is_address) {
        let addresses = &mut reply.answers[first..];
        addresses.rotate_left(by % addresses.len());
    }
}

/// Whether a reply follows from the cluster's names alone: an alias may lead outside, and several addresses take turns.
pub(super) fn lasts(reply: &Message) -> bool {
    let is_plain = match reply.answers.as_slice() {
        [] => true,
        [only] => only.record_type() != RecordType::CNAME,
        _ => false,
    };
    is_plain && reply.response_code != ResponseCode::ServFail
}

/// Another server's reply as it is sent. One that came by a stream may be too long for a datagram.
pub(super) fn hand_on(reply: Vec<u8>, request: &Message, transport: Transport) -> Option<Vec<u8>> {
    if transport == Transport::Tcp || reply.len() <= usize::from(request.max_payload()) {
        return Some(reply);
    }
    encode(&Message::from_vec(&reply).ok()?, request, transport)
}

/// The reply as it is sent, cut where it would be too long for who asked.
pub(super) fn encode(reply: &Message, request: &Message, transport: Transport) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(512);
    let mut encoder = BinEncoder::new(&mut bytes);
    encoder.set_max_size(match transport {
        Transport::Udp => request.max_payload().min(LARGEST_DATAGRAM),
        Transport::Tcp => u16::MAX,
    });
    let said = reply.emit(&mut encoder);
    said.inspect_err(|error| tracing::warn!(%error, "a DNS answer cannot be said")).ok()?;
    Some(bytes)
}
