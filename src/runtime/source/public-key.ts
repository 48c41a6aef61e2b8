// SPDX-License-Identifier: Apache-2.0
// Reads the public key of a token issuer. OpenSSL knows more PEM forms than jose does, such as PKCS #1, and needs no algorithm to be named.
import { createPublicKey } from 'node:crypto'
import type { JsonWebKey } from '#base/port/source-client'

/** RFC 7518 sections 3.3 and 3.4. */
const RSA_BITS_MIN = 2048
const CURVES: readonly string[] = ['prime256v1', 'secp384r1', 'secp521r1']

export function publicKey(pem: Buffer): JsonWebKey | undefined {
  try {
    const key = createPublicKey(pem)
    const { modulusLength = 0, namedCurve = '' } = key.asymmetricKeyDetails ?? {}
    const isSupported = modulusLength >= RSA_BITS_MIN || CURVES.includes(namedCurve) || key.asymmetricKeyType === 'ed25519'
    return isSupported ? key.export({ format: 'jwk' }) : undefined
  } catch {
    return undefined
  }
}
