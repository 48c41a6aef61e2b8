// SPDX-License-Identifier: Apache-2.0
// Extracts the identity from a verified client certificate.
import type { X509Certificate } from 'node:crypto'
import type { TLSSocket } from 'node:tls'
import type { ClientCertificate } from '#base/port/network'

/** Undefined if the peer presented no certificate. */
export function clientCertificateOf(socket: TLSSocket): ClientCertificate | undefined {
  const certificate = socket.getPeerX509Certificate()
  return certificate === undefined ? undefined : describeCertificate(certificate)
}

export function describeCertificate(certificate: X509Certificate): ClientCertificate {
  // One RFC 2253 attribute per line, most general first. A certificate with only alternative names has no subject.
  const attributes = (certificate.subject ?? '').split('\n').filter((line) => line !== '')
  const commonName: unknown = certificate.toLegacyObject().subject?.CN
  const names = parseAlternativeNames(certificate.subjectAltName ?? '')
  const namesOf = (kind: string): readonly string[] => names.flatMap((name) => (name.kind === kind ? [name.value] : []))
  return {
    // Multiple CNs are ambiguous, so none is used.
    commonName: typeof commonName === 'string' ? commonName : undefined,
    subject: attributes.reverse().join(','),
    dnsNames: namesOf('DNS'),
    uris: namesOf('URI'),
    emails: namesOf('email'),
  }
}

interface AlternativeName {
  readonly kind: string
  readonly value: string
}

/** Matches `kind:value`. Node JSON-quotes values that contain delimiters (CVE-2021-44532). */
const NAME = /([^:,]+):("(?:[^"\\]|\\.)*"|[^",]*)(?:, |$)/y

/** Returns no names if any part is malformed, since a partial parse could yield a false identity. */
function parseAlternativeNames(list: string): readonly AlternativeName[] {
  const names: AlternativeName[] = []
  const pattern = new RegExp(NAME)
  while (pattern.lastIndex < list.length) {
    const match = pattern.exec(list)
    if (match === null) return []
    const [, kind = '', value = ''] = match
    names.push({ kind, value: value.startsWith('"') ? (JSON.parse(value) as string) : value })
  }
  return names
}
