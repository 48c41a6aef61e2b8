// SPDX-License-Identifier: Apache-2.0
// Enforces `tls.crl` after the handshake, because the QUIC library takes no revocation lists. The rule is that of the TLS listeners:
// every CA in a client's chain must have signed a current list, and no certificate of the chain may be revoked.
import { constants, type KeyObject, verify, X509Certificate } from 'node:crypto'
import type { PemFile } from '#base/port/network'
import {
  type CertificateId,
  certificateId,
  isRevoked,
  parseRevocationLists,
  type RevocationLists,
  type SignedList,
} from '../tls/revocation-list.ts'
import { parseIssuers } from '../tls/tls-material.ts'

/** Bounds the search for issuers, which is quadratic. */
const CHAIN_MAX = 10
/** Null is for EdDSA. */
const DIGESTS = ['sha256', 'sha384', 'sha512', 'sha1', null] as const

export class RevocationCheck {
  readonly #trusted: readonly X509Certificate[]
  readonly #lists: RevocationLists
  /** The key that has signed each list, once known. Hashing a long list for every client would be slow. */
  readonly #signers = new Map<SignedList, KeyObject>()

  constructor(ca: PemFile, crl: PemFile) {
    this.#trusted = parseIssuers(ca)
    this.#lists = parseRevocationLists(crl.bytes)
  }

  isRevoked(id: CertificateId): boolean {
    return isRevoked(this.#lists, id)
  }

  /** Why a client that the library has verified must be refused, if so. `chain` is what it presented, leaf first. */
  refusal(chain: readonly Uint8Array[], nowMs: number): string | undefined {
    if (chain.length > CHAIN_MAX) return `the client presents more than ${CHAIN_MAX} certificates`
    const presented = chain.map((der) => new X509Certificate(der))
    const candidates = [...this.#trusted, ...presented.slice(1)]
    // Visits every possible issuer, since the library does not tell which path it has verified.
    const reached = new Set(presented.slice(0, 1))
    for (const certificate of reached) {
      const id = certificateId(certificate.raw)
      if (this.isRevoked(id)) return 'a certificate of the client is revoked'
      const issuers = candidates.filter((each) => certificate.checkIssued(each) && certificate.verify(each.publicKey))
      if (!issuers.some(({ publicKey }) => this.#hasCurrentList(id.issuer, publicKey, nowMs)))
        return `tls.crl has no current list from ${certificate.issuer}`
      for (const issuer of issuers) reached.add(issuer)
    }
    return undefined
  }

  #hasCurrentList(issuer: string, key: KeyObject, nowMs: number): boolean {
    return this.#lists.signed.some((list) => {
      if (list.issuer !== issuer || !(list.thisUpdateMs <= nowMs && nowMs < list.nextUpdateMs)) return false
      if (!this.#signers.get(list)?.equals(key) && !isSignedBy(list, key)) return false
      this.#signers.set(list, key)
      return true
    })
  }
}

/** Tries each algorithm, because Node.js cannot look one up by its object identifier. */
const isSignedBy = ({ body, signature }: SignedList, key: KeyObject): boolean =>
  [{ key }, { key, padding: constants.RSA_PKCS1_PSS_PADDING }].some((options) =>
    DIGESTS.some((digest) => {
      try {
        return verify(digest, body, options, signature)
      } catch {
        // The algorithm does not fit the key.
        return false
      }
    }),
  )
