// SPDX-License-Identifier: Apache-2.0
// SaslHandshake and SaslAuthenticate. After version 0 of the handshake the messages of the mechanism come in frames of their own, without a header.
import type { Clock } from '#base/port/clock'
import type { SaslLogin } from '#broker'
import { api, readHeader, readRequest } from '../codec/api.ts'
import { array, bytes, int16, int64, nullableString, string } from '../codec/field.ts'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { type Caller, type Service, serve } from '../service.ts'

export const SASL_HANDSHAKE = api(
  { name: 'SaslHandshake', key: 17, versions: [0, 1] },
  { mechanism: string },
  { error: int16, mechanisms: array(string) },
)

export const SASL_AUTHENTICATE = api(
  { name: 'SaslAuthenticate', key: 36, versions: [0, 2], flexibleFrom: 2 },
  { message: bytes },
  { error: int16, errorMessage: nullableString.or(null), message: bytes, lifetimeMs: int64.since(1, 0) },
)

const NOTHING = Buffer.alloc(0)
const HANDSHAKE_ERRORS = Object.freeze({
  needsTls:
    'its client would send a password or token without TLS; use TLS or SCRAM, or set kafka.plain_without_tls or plain_without_tls of its listener',
  unsupported: 'the SASL mechanism of its client is not offered',
})

/** A caller with the state that only the SASL requests use. */
export interface SaslCaller extends Caller {
  readonly login: SaslLogin
  /** Whether the last handshake had version 0, after which SASL messages have no request header. */
  usesRawSasl: boolean
}

export function saslServices(clock: Clock): readonly Service[] {
  const handshake = serve(SASL_HANDSHAKE, ({ mechanism }, { caller, version, clientId }) => {
    const connection = caller as SaslCaller
    const { login } = connection
    const { mechanisms } = login
    if (login.isExchanging) {
      caller.close('its client has chosen a SASL mechanism twice')
      return { error: KAFKA_ERROR.illegalSaslState, mechanisms }
    }
    const outcome = login.select(mechanism, clientId)
    connection.usesRawSasl = version === 0
    if (outcome !== 'selected') caller.close(HANDSHAKE_ERRORS[outcome])
    return { error: outcome === 'selected' ? KAFKA_ERROR.none : KAFKA_ERROR.unsupportedSaslMechanism, mechanisms }
  })
  const authenticate = serve(SASL_AUTHENTICATE, async ({ message }, { caller }) => {
    const { login } = caller as SaslCaller
    const error = login.isExchanging ? KAFKA_ERROR.saslAuthenticationFailed : KAFKA_ERROR.illegalSaslState
    const outcome = await login.respond(message)
    if (outcome.kind === 'refused') {
      caller.close(outcome.why)
      // Clients treat an authentication error as fatal, but retry after a plain disconnect.
      return outcome.isRetriable === true
        ? undefined
        : {
            error: outcome.isOverQuota === true ? KAFKA_ERROR.policyViolation : error,
            errorMessage: `the connection is closed: ${outcome.why}`,
            message: NOTHING,
          }
    }
    // With a lifetime, clients log in again on the same connection before it is over (KIP-368).
    const leftMs = outcome.kind === 'accepted' ? login.expiresAtMs - clock.realtime() : Number.POSITIVE_INFINITY
    return { error: KAFKA_ERROR.none, message: outcome.data, lifetimeMs: Number.isFinite(leftMs) ? Math.max(1, Math.floor(leftMs)) : 0 }
  })
  return [handshake, authenticate]
}

/** The SASL message in a frame; undefined if the frame is another request. Throws invalid and tooLarge. */
export function saslMessageIn({ usesRawSasl }: SaslCaller, frame: Buffer): Buffer | undefined {
  if (usesRawSasl) return frame
  const { header, reader } = readHeader(frame)
  const [oldest, newest] = SASL_AUTHENTICATE.versions
  const isServed = header.key === SASL_AUTHENTICATE.key && header.version >= oldest && header.version <= newest
  return isServed ? readRequest(SASL_AUTHENTICATE, header.version, reader).message : undefined
}

/** Handles a headerless SASL message. Failure is signalled only by closing the connection. */
export async function respondRaw(caller: SaslCaller, message: Buffer): Promise<readonly Buffer[]> {
  const outcome = await caller.login.respond(message)
  if (outcome.kind === 'refused') {
    caller.close(outcome.why)
    return []
  }
  const frame = Buffer.concat([Buffer.alloc(4), outcome.data])
  frame.writeInt32BE(outcome.data.length, 0)
  return [frame]
}
