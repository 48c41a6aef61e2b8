// SPDX-License-Identifier: Apache-2.0
// Server and client of the call that exchanges a join token for the cluster secret.
import { Client } from '@grpc/grpc-js'
import type { JoinToken } from '#base/config/join-token'
import { isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { Random } from '#base/port/random'
import type { JoinClaims } from '#contract/client/cluster/join-claims'
import { callOnce } from '../grpc-link.ts'
import { type ClusterProtection, channelCredentials, channelOptions } from '../grpc-options.ts'
import type { GrpcServer } from '../grpc-server.ts'
import { JoinExchange, tokenKey, verifyJoinRequest } from './join-exchange.ts'
import { metadataOf } from './peer-authenticator.ts'

const CALL = 'Peer/Join'
const REQUEST_KEY = 'robustmq-join-bin'
const ID_BYTES = 12
/** Limit on the response. */
const MESSAGE_BYTES_MAX = 4096

/** The server side, which runs on members. */
export class JoinService {
  readonly #secret: string
  #claims: JoinClaims | undefined

  constructor(server: Pick<GrpcServer, 'handleUnauthenticated'>, secret: string) {
    this.#secret = secret
    server.handleUnauthenticated(CALL, REQUEST_KEY, (request) => this.#handle(request))
  }

  /** Starts accepting tokens, once the record of used ones is available. */
  open(claims: JoinClaims): void {
    this.#claims = claims
  }

  async #handle(request: Buffer): Promise<Buffer> {
    const verified = this.#secret === '' ? undefined : verifyJoinRequest(this.#secret, request)
    if (verified === undefined) throw new PlatformError(ERROR_CODES.refusedByPeer, 'the join token does not belong to this cluster')
    if (this.#claims === undefined) throw new PlatformError(ERROR_CODES.notReady, 'the node is starting')
    await this.#claims.claim(verified)
    return verified.encryptSecret()
  }
}

/** A token for one new node. */
export function generateJoinToken(random: Random, secret: string, endsMs: number, members: JoinToken['members']): JoinToken {
  const name = { id: random.bytes(ID_BYTES).toString('base64url'), endsMs }
  return { ...name, key: tokenKey(secret, name), members }
}

/** The client side. Tries the members named in the token; retries count as a single use of it. */
export class JoinRequest {
  readonly #clock: Clock
  readonly #token: JoinToken
  readonly #tls: ClusterProtection['tls']
  readonly #exchange: JoinExchange

  constructor(clock: Clock, token: JoinToken, tls: ClusterProtection['tls']) {
    this.#clock = clock
    this.#token = token
    this.#tls = tls
    this.#exchange = new JoinExchange(token)
  }

  /** Resolves with the secret or a retriable error. Rejects with `refusedByPeer` if the token is refused. */
  async send(): Promise<{ readonly answer: string } | { readonly problem: string }> {
    let problem = ''
    for (const member of this.#token.members) {
      const protection = { secret: '', tls: this.#tls }
      const client = new Client(member.address, channelCredentials(protection), channelOptions(MESSAGE_BYTES_MAX, member.node, protection))
      try {
        return {
          answer: this.#exchange.open(await callOnce(this.#clock, client, member, CALL, metadataOf(REQUEST_KEY, this.#exchange.bytes))),
        }
      } catch (error) {
        if (!isPlatformError(error) || error.code === ERROR_CODES.refusedByPeer) throw error
        problem = messageOf(error)
      } finally {
        client.close()
      }
    }
    return { problem }
  }
}
