// SPDX-License-Identifier: Apache-2.0
// Validates certificates and keys and builds TLS contexts. Errors name the offending file.
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'
import { createSecureContext, type SecureContext, type SecureContextOptions } from 'node:tls'
import { messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KeyPair, PemFile, TlsMaterial } from '#base/port/network'
import { parseRevocationLists, type RevocationLists } from './revocation-list.ts'

interface Identity {
  readonly certificate: X509Certificate
  readonly context: SecureContext
}

/** A listener's server certificates. */
export interface Identities {
  /** The default context, for clients without SNI. */
  readonly options: SecureContextOptions
  /** The first is the default certificate. */
  readonly all: readonly Identity[]
  readonly revocations: RevocationLists | undefined
}

/** Throws configInvalid. */
export function prepareIdentities({ pair, others, ca, crl }: TlsMaterial): Identities {
  if (ca !== undefined) parseIssuers(ca)
  const revocations = crl && attempt(crl, 'use the revocation list', parseRevocationLists)
  const optionsOf = ({ cert, key }: KeyPair): SecureContextOptions => ({
    cert: cert.bytes,
    key: key.bytes,
    minVersion: 'TLSv1.2',
    ...(ca === undefined ? {} : { ca: ca.bytes }),
    ...(revocations && { crl: revocations.pems }),
  })
  const prepare = (each: KeyPair): Identity => {
    const certificate = checkPair(each)
    return { certificate, context: attempt(each.cert, 'use the certificate', () => createSecureContext(optionsOf(each))) }
  }
  return { options: optionsOf(pair), all: [pair, ...others].map(prepare), revocations }
}

/** The first context whose certificate matches the SNI name, including wildcards. */
export const contextFor = ({ all }: Identities, host: string): SecureContext | undefined =>
  all.find(({ certificate }) => certificate.checkHost(host) !== undefined)?.context

function checkPair({ cert, key }: KeyPair): X509Certificate {
  const certificate = attempt(cert, 'use the certificate', (bytes) => new X509Certificate(bytes))
  const privateKey = attempt(key, 'use the private key', (bytes): KeyObject => createPrivateKey(bytes))
  if (certificate.checkPrivateKey(privateKey)) return certificate
  throw new PlatformError(ERROR_CODES.configInvalid, `the private key ${key.path} does not match the certificate ${cert.path}`, {
    detail: { cert: cert.path, key: key.path },
  })
}

const CERTIFICATE = /-----BEGIN (?:TRUSTED )?CERTIFICATE-----[^-]+-----END (?:TRUSTED )?CERTIFICATE-----/g

/** When each certificate of a file expires, in milliseconds since the epoch. */
export const expiriesOf = (file: PemFile): readonly number[] => parseIssuers(file).map(({ validTo }) => Date.parse(validTo))

/** OpenSSL accepts a file without certificates, and would then reject every client. */
export function parseIssuers(ca: PemFile): readonly X509Certificate[] {
  return attempt(ca, 'use the issuers', (bytes) => {
    const blocks = bytes.toString('latin1').match(CERTIFICATE) ?? []
    if (blocks.length === 0) throw new Error('it holds no certificate')
    return blocks.map((block) => new X509Certificate(block))
  })
}

function attempt<T>(file: PemFile, operation: string, use: (bytes: Buffer) => T): T {
  try {
    return use(file.bytes)
  } catch (cause) {
    throw new PlatformError(ERROR_CODES.configInvalid, `cannot ${operation} ${file.path}: ${messageOf(cause)}`, {
      detail: { path: file.path },
      cause,
    })
  }
}
