// SPDX-License-Identifier: Apache-2.0
// Reads certificate revocation lists (RFC 5280, section 5). OpenSSL enforces them in handshakes, but cannot verify an established
// connection again, so the revoked serial numbers are also extracted here.
import { createSecureContext } from 'node:tls'

export interface RevocationLists {
  /** One list each, because Node.js reads only the first list of a PEM text. */
  readonly pems: string[]
  /** Serial numbers by issuer. */
  readonly revoked: ReadonlyMap<string, ReadonlySet<string>>
  /** For listeners whose handshakes are not OpenSSL's. */
  readonly signed: readonly SignedList[]
}

export interface SignedList {
  readonly issuer: string
  readonly thisUpdateMs: number
  /** Infinite if the list does not expire. */
  readonly nextUpdateMs: number
  /** The bytes that `signature` covers. */
  readonly body: Buffer
  readonly signature: Buffer
}

/** How a revocation list identifies a certificate. Both are DER contents in Latin-1. */
export interface CertificateId {
  readonly issuer: string
  readonly serial: string
}

interface DerElement {
  readonly tag: number
  readonly content: Buffer
  /** Offset of the next element. */
  readonly end: number
}

const INTEGER = 0x02
const UTC_TIME = 0x17
const GENERALIZED_TIME = 0x18
const SEQUENCE = 0x30
const EMPTY: Buffer = Buffer.alloc(0)
const PEM_LIST = /-----BEGIN X509 CRL-----([^-]*)/g

/** Accepts one list in DER, or any number in PEM. Throws for anything else. */
export function parseRevocationLists(bytes: Buffer): RevocationLists {
  const lists: Buffer[] = Array.from(bytes.toString('latin1').matchAll(PEM_LIST), ([, text = '']) => Buffer.from(text, 'base64'))
  if (lists.length === 0 && bytes[0] === SEQUENCE) lists.push(bytes)
  if (lists.length === 0) throw new Error('it holds no CRL in PEM or DER')
  const pems = lists.map((der) => `-----BEGIN X509 CRL-----\n${der.toString('base64').replace(/.{1,64}/g, '$&\n')}-----END X509 CRL-----\n`)
  // Throws for a malformed list.
  createSecureContext({ crl: pems })
  const revoked = new Map<string, Set<string>>()
  for (const list of lists) {
    const [_algorithm, issuer, entries] = signedFields(list).filter(({ tag }) => tag === SEQUENCE)
    const serials = revoked.get(textOf(issuer)) ?? new Set()
    for (const entry of elementsIn(entries?.content)) serials.add(textOf(elementsIn(entry.content)[0]))
    revoked.set(textOf(issuer), serials)
  }
  return { pems, revoked, signed: lists.map(describeList) }
}

function describeList(der: Buffer): SignedList {
  const document = elementsIn(der)[0]?.content ?? EMPTY
  const [body, _algorithm, signature] = elementsIn(document)
  const fields = elementsIn(body?.content)
  const times = fields.filter(({ tag }) => tag === UTC_TIME || tag === GENERALIZED_TIME)
  const [thisUpdateMs = Number.NaN, nextUpdateMs = Number.POSITIVE_INFINITY] = times.map(parseTime)
  return {
    issuer: textOf(fields.filter(({ tag }) => tag === SEQUENCE)[1]),
    thisUpdateMs,
    nextUpdateMs,
    body: document.subarray(0, body?.end),
    // A bit string begins with its number of unused bits.
    signature: signature?.content.subarray(1) ?? EMPTY,
  }
}

/** The two-digit years of a UTCTime are 1950 to 2049. */
function parseTime(time: DerElement): number {
  const text = textOf(time)
  const century = text < '50' ? '20' : '19'
  return Date.parse((time.tag === UTC_TIME ? century + text : text).replace(/^(....)(..)(..)(..)(..)/, '$1-$2-$3T$4:$5:'))
}

export function certificateId(der: Buffer): CertificateId {
  const fields = signedFields(der)
  const [_algorithm, issuer] = fields.filter(({ tag }) => tag === SEQUENCE)
  return { issuer: textOf(issuer), serial: textOf(fields.find(({ tag }) => tag === INTEGER)) }
}

export const isRevoked = (lists: RevocationLists | undefined, { issuer, serial }: CertificateId): boolean =>
  lists?.revoked.get(issuer)?.has(serial) === true

/** The fields of a TBSCertificate or TBSCertList. */
function signedFields(der: Buffer): readonly DerElement[] {
  const [document] = elementsIn(der)
  const [signed] = elementsIn(document?.content)
  return elementsIn(signed?.content)
}

/** Splits concatenated elements. Never throws: an element that is too long ends with the input. */
function elementsIn(bytes = EMPTY): readonly DerElement[] {
  const elements: DerElement[] = []
  for (let at = 0; at + 2 <= bytes.length; ) {
    const first = bytes.readUInt8(at + 1)
    const start = at + 2 + Math.max(0, first - 0x80)
    const length = first < 0x80 ? first : bytes.subarray(at + 2, start).reduce((sum, byte) => sum * 256 + byte, 0)
    elements.push({ tag: bytes.readUInt8(at), content: bytes.subarray(start, start + length), end: start + length })
    at = start + length
  }
  return elements
}

const textOf = (element: DerElement | undefined): string => element?.content.toString('latin1') ?? ''
