// SPDX-License-Identifier: Apache-2.0
// Gives the secret of the cluster to new nodes that have a join token, and asks for it.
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
import { JoinQuestion, readJoinQuestion, tokenKey } from './join-seal.ts'
import { metadataOf } from './reception.ts'

const CALL = 'Peer/Join'
const QUESTION_KEY = 'robustmq-join-bin'
const ID_BYTES = 12
/** Of an answer. */
const MESSAGE_BYTES_MAX = 4096

/** The part of a member. */
export class JoinOffice {
  readonly #secret: string
  #claims: JoinClaims | undefined

  constructor(server: Pick<GrpcServer, 'handleStrangers'>, secret: string) {
    this.#secret = secret
    server.handleStrangers(CALL, QUESTION_KEY, (question) => this.#answer(question))
  }

  /** This node knows from now on who has used which token. */
  open(claims: JoinClaims): void {
    this.#claims = claims
  }

  async #answer(question: Buffer): Promise<Buffer> {
    const asked = this.#secret === '' ? undefined : readJoinQuestion(this.#secret, question)
    if (asked === undefined) throw new PlatformError(ERROR_CODES.refusedByPeer, 'the join token is not of this cluster')
    if (this.#claims === undefined) throw new PlatformError(ERROR_CODES.notReady, 'the node is starting')
    await this.#claims.claim(asked)
    return asked.answer()
  }
}

/** A token for one new node. */
export function drawJoinToken(random: Random, secret: string, endsMs: number, members: JoinToken['members']): JoinToken {
  const name = { id: random.bytes(ID_BYTES).toString('base64url'), endsMs }
  return { ...name, key: tokenKey(secret, name), members }
}

/** Asks the members that the token names, as often as its owner likes: all questions count as one. */
export class JoinRequest {
  readonly #clock: Clock
  readonly #token: JoinToken
  readonly #tls: ClusterProtection['tls']
  readonly #question: JoinQuestion

  constructor(clock: Clock, token: JoinToken, tls: ClusterProtection['tls']) {
    this.#clock = clock
    this.#token = token
    this.#tls = tls
    this.#question = new JoinQuestion(token)
  }

  /** The secret, or why no member has given it yet. Rejects with refusedByPeer when none will. */
  async ask(): Promise<{ readonly answer: string } | { readonly problem: string }> {
    let problem = ''
    for (const member of this.#token.members) {
      const protection = { secret: '', tls: this.#tls }
      const client = new Client(member.address, channelCredentials(protection), channelOptions(MESSAGE_BYTES_MAX, member.node, protection))
      try {
        return {
          answer: this.#question.open(await callOnce(this.#clock, client, member, CALL, metadataOf(QUESTION_KEY, this.#question.bytes))),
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
