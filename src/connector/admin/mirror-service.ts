// SPDX-License-Identifier: Apache-2.0
// Admin operations on Kafka mirrors, routed to the node that runs each one.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { MirrorStatus, Promotion, PromotionRequest } from '#contract/client/kafka-mirror'
import type { Connectors } from '../run/connectors.ts'
import { KAFKA_MIRROR } from '../source/kafka-mirror/mirror-type.ts'

/** Each answers undefined unless the mirror runs on that node. */
type MirrorRequests = {
  readonly runs: (name: string) => Promise<true | undefined>
  readonly status: (name: string) => Promise<MirrorStatus | undefined>
  readonly promote: (name: string, request: PromotionRequest, isDryRun: boolean) => Promise<Promotion | undefined>
}

const STATUS_MS = 5_000
/** A promotion waits for the source to be quiet, and for several of its answers. */
const PROMOTION_MS = 120_000

export class MirrorService {
  readonly #connectors: Connectors
  readonly #nodes: ClusterQueryClient<MirrorRequests>

  constructor(connectors: Connectors, nodes: ClusterQueries) {
    const local = (name: string) => connectors.supervisors.get(name)?.mirror
    this.#connectors = connectors
    this.#nodes = nodes.share<MirrorRequests>('kafkaMirrors', {
      runs: async (name) => local(name) && true,
      status: async (name) => local(name)?.status(),
      promote: async (name, request, isDryRun) => await local(name)?.[isDryRun ? 'previewPromotion' : 'promote'](request),
    })
  }

  status(name: string): Promise<MirrorStatus> {
    return this.#atOwner(name, (node) => this.#nodes.at(node, 'status', [name], STATUS_MS))
  }

  promote(name: string, request: PromotionRequest, isDryRun = false): Promise<Promotion> {
    return this.#atOwner(name, (node) => this.#nodes.at(node, 'promote', [name, request, isDryRun], PROMOTION_MS))
  }

  async #atOwner<Result>(name: string, ask: (node: number) => Promise<Result | undefined>): Promise<Result> {
    const connector = this.#connectors.known.get(name)
    if (connector?.table['type'] !== KAFKA_MIRROR.type)
      throw new PlatformError(ERROR_CODES.notFound, `there is no connector '${name}' of type ${KAFKA_MIRROR.type}`)
    if (connector.isPaused) throw new PlatformError(ERROR_CODES.conflict, `'${name}' is paused: resume it, and try again`)
    const { answers } = await this.#nodes.all('runs', [name])
    const owner = answers.find(({ value }) => value === true)
    const result = owner && (await ask(owner.node))
    if (result !== undefined) return result
    throw new PlatformError(ERROR_CODES.notReady, this.#connectors.obstacle ?? `'${name}' does not run at the moment; try again`)
  }
}
