// SPDX-License-Identifier: Apache-2.0
// Reads certificate revocation lists (RFC 5280, section 5). OpenSSL enforces them in handshakes, but cannot verify an established
// connection again, so the revoked serial numbers are also extracted here.
import { createSecureContext } from 'node:tls'

export interface RevocationLists {
  /** One list each, because Node.js reads only the first list of a PEM text. */
  readonly pems: string[]
  /** Serial numbers by issuer. */
  readonly revoked: ReadonlyMap<string, ReadonlySet<string>>
}

/** How a revocation list identifies a certificate. Both are DER contents in Latin-1. */
export interface CertificateId {
  readonly issuer: string
  readonly serial: string
}

interface DerElement {
  readonly tag: number
  readonly content: Buffer
}

const INTEGER = 0x02
const SEQUENCE = 0x30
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
  return { pems, revoked }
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
function elementsIn(bytes: Buffer = Buffer.alloc(0)): readonly DerElement[] {
  const elements: DerElement[] = []
  for (let at = 0; at + 2 <= bytes.length; ) {
    const first = bytes.readUInt8(at + 1)
    const start = at + 2 + Math.max(0, first - 0x80)
    const length = first < 0x80 ? first : bytes.subarray(at + 2, start).reduce((sum, byte) => sum * 256 + byte, 0)
    elements.push({ tag: bytes.readUInt8(at), content: bytes.subarray(start, start + length) })
    at = start + length
  }
  return elements
}

const textOf = (element: DerElement | undefined): string => element?.content.toString('latin1') ?? ''
