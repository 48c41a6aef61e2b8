// SPDX-License-Identifier: Apache-2.0
// Admin routes that move the messages of a queue to another queue, or dead letters back to the queues that discarded them.
import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { MovePlan } from '#contract/client/move'
import { MOVE, MOVE_COUNT, moveJson } from '#contract/http/move'
import { type ApiRoute, RequestProblem, tenantRoute } from '#contract/http/route'
import { NAME } from '#contract/resource/amqp-fields'
import { describeResource } from '../codec/amqp-error.ts'
import { beforeLastDeath } from '../routing/death-history.ts'
import type { Queue } from '../topology/model.ts'
import { type Addressing, backlogOf, QueueMover } from '../transfer/queue-mover.ts'
import { type AdminDeps, CHANGE, NAME_PARAMS, VHOST_QUERY } from './common-admin.ts'

const MOVE_REQUEST = z
  .strictObject({
    to: NAME.describe('The target queue.'),
    toVhost: z.string().optional().describe("The target's virtual host, if it is another one."),
    count: MOVE_COUNT,
  })
  .meta({ examples: [{ to: 'orders-2', count: 100 }] })

const REDRIVE_REQUEST = z.strictObject({ count: MOVE_COUNT }).meta({ examples: [{ count: 100 }] })

export function moveRoutes(deps: AdminDeps): readonly ApiRoute[] {
  const { topology } = deps
  const failures = [...CHANGE.failures, ERROR_CODES.quotaExceeded]
  const common = { ...CHANGE, method: 'post', params: NAME_PARAMS, query: VHOST_QUERY, reply: MOVE, failures, risk: 'none' } as const
  return [
    tenantRoute(
      { ...common, path: '/amqp/queues/{name}/move', summary: 'Move the ready messages of a queue to another queue', body: MOVE_REQUEST },
      async ({ params, query: { vhost }, body: { to, toVhost = vhost, count }, caller }) => {
        await topology.upToDate()
        const source = topology.queueFor(vhost, params.name, undefined)
        const target = topology.queueFor(toVhost, to, undefined)
        if (target === source) throw new RequestProblem([{ field: 'body.to', message: 'must be another queue' }])
        return await start(deps, source, count, { kind: 'amqp-queue', to, startedBy: caller.name }, (message) => ({ target, message }))
      },
    ),
    tenantRoute(
      {
        ...common,
        path: '/amqp/queues/{name}/redrive',
        summary: 'Send the dead letters in a queue back to the queues that discarded them',
        body: REDRIVE_REQUEST,
      },
      async ({ params, query: { vhost }, body: { count }, caller }) => {
        await topology.upToDate()
        const source = topology.queueFor(vhost, params.name, undefined)
        return await start(deps, source, count, { kind: 'amqp-dead-letters', startedBy: caller.name }, toLastQueue(deps, vhost))
      },
    ),
  ]
}

const toLastQueue =
  ({ topology }: AdminDeps, vhost: string): Addressing =>
  (letter) => {
    const before = beforeLastDeath(letter)
    if (before === undefined) return 'a message has no x-death header that the broker wrote'
    const target = topology.catalog.queue(vhost, before.queue)
    return target === undefined ? `there is no ${describeResource('queue', vhost, before.queue)}` : { target, message: before.message }
  }

async function start(
  deps: AdminDeps,
  source: Queue,
  count: number | undefined,
  details: Pick<MovePlan, 'kind' | 'to' | 'startedBy'>,
  addressing: Addressing,
): Promise<z.input<typeof MOVE>> {
  const { vhost, name, type } = source
  if (type === 'stream') throw new PlatformError(ERROR_CODES.conflict, `'${name}' is a stream, whose messages cannot be removed`)
  const backlog = await backlogOf(deps, source)
  const plan = { ...details, vhost, from: name, total: Math.min(backlog.ready, count ?? backlog.ready) }
  return moveJson(await deps.shared.moves.start(plan, (move) => new QueueMover(deps, backlog, addressing, move).run()))
}
