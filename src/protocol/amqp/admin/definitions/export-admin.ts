// SPDX-License-Identifier: Apache-2.0
// The admin route that exports the topology in RabbitMQ's definitions format.

import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { escapePattern } from '#base/text/name-pattern'
import { RawJson, stringifyValue } from '#base/value/json'
import { type ApiRoute, FLAG_PARAM, hasRole, RequestProblem, tenantRoute } from '#contract/http/route'
import { exactTable } from '../../codec/field-json.ts'
import { EMPTY_TABLE, type FieldTable, stringField } from '../../codec/field-table.ts'
import type { Exchange, Queue } from '../../topology/model.ts'
import type { Policy } from '../../topology/policy-model.ts'
import type { Topology } from '../../topology/topology.ts'
import { RESERVED_PREFIX } from '../../topology/validation.ts'
import type { VirtualHost } from '../../topology/virtual-hosts.ts'
import { selectBindings } from '../bindings-admin.ts'
import { type AdminDeps, READ, selectVhosts, VHOST_FILTER } from '../common-admin.ts'
import { namedExchanges } from '../exchanges-admin.ts'
import { OPERATOR_POLICY } from './policy-plan.ts'
import { exportUsers } from './user-export.ts'

/** With one more name, a pattern is still within the limits of an import. */
const PATTERN_LENGTH_TARGET = 2000

export const exportRoute = (deps: AdminDeps): ApiRoute =>
  tenantRoute(
    {
      ...READ,
      path: '/amqp/definitions',
      summary: "Export virtual hosts, policies, exchanges, queues and bindings in RabbitMQ's definitions format",
      query: VHOST_FILTER.extend({
        users: FLAG_PARAM.optional().describe('Include users with their tags and permissions, without passwords.'),
        passwordHashes: FLAG_PARAM.optional().describe(
          'Include users with the password hashes that came from RabbitMQ. Needs the admin role.',
        ),
      }),
      audit: 'event',
      reply: z.unknown().meta({ type: 'object' }),
    },
    async ({ query: { vhost, users, passwordHashes = false }, caller }) => {
      if (passwordHashes && !hasRole(caller.role, 'admin'))
        throw new PlatformError(ERROR_CODES.notPermitted, 'exporting password hashes needs the admin role')
      if (passwordHashes && vhost !== undefined)
        throw new RequestProblem([{ field: 'query.passwordHashes', message: 'the export of one virtual host lists no users' }])
      return {
        ...(await exportDefinitions(deps, vhost)),
        ...((users || passwordHashes) && (await exportUsers(deps, vhost, passwordHashes))),
      }
    },
  )

/** The result has raw JSON, for `stringifyValue`. */
export async function exportDefinitions(deps: AdminDeps, vhost: string | undefined): Promise<object> {
  const { topology } = deps
  const fixed = new FixedPolicies()
  const policies = topology.policies.list(vhost)
  /** Serializes in slices. `entryOf` returns false to leave an item out. */
  const section = async <T>(items: Iterable<T>, entryOf: (item: T) => object | false): Promise<RawJson> => {
    const entries: string[] = []
    await deps.share.each(items, (item) => {
      const entry = entryOf(item)
      if (entry) entries.push(stringifyValue(entry))
    })
    return new RawJson(`[${entries.join(',')}]`)
  }
  const declared = (object: Queue | Exchange): object | false => {
    if (!isDeclarable(object) || (vhost ?? object.vhost) !== object.vhost) return false
    fixed.add(object)
    const common = {
      vhost: object.vhost,
      name: object.name,
      type: object.type,
      durable: object.isDurable,
      auto_delete: object.isAutoDelete,
    }
    return {
      ...common,
      ...(object.kind === 'exchange' && { internal: object.isInternal }),
      arguments: exactTable(argumentsOf(topology, object)),
    }
  }
  return {
    product_name: 'RobustMQ',
    vhosts: selectVhosts(deps, vhost).map((name) => vhostEntry(topology.vhosts.describe(name))),
    exchanges: await section(namedExchanges(deps, vhost), declared),
    queues: await section(deps.topology.catalog.allQueues(), declared),
    bindings: await section(selectBindings(deps, { vhost }), ({ source, destination, routingKey, arguments: table }) => {
      if (destination.kind === 'queue' && !isDeclarable(destination)) return false
      const ends = { vhost: source.vhost, source: source.name, destination: destination.name, destination_type: destination.kind }
      return { ...ends, routing_key: routingKey, arguments: exactTable(table) }
    }),
    policies: [
      ...policies.map((policy) => ({ vhost: policy.vhost, name: policy.name, ...policyBody(policy) })),
      ...fixed.entries(new Set(policies.map(({ name }) => name))),
    ],
    parameters: topology.operatorPolicies
      .list(vhost)
      .map((policy) => ({ vhost: policy.vhost, component: OPERATOR_POLICY, name: policy.name, value: policyBody(policy) })),
  }
}

function vhostEntry({ name, description, tags, defaultQueueType }: VirtualHost): object {
  if (description === '' && tags.length === 0 && defaultQueueType === undefined) return { name }
  return { name, metadata: { description, tags, ...(defaultQueueType && { default_queue_type: defaultQueueType }) } }
}

const policyBody = ({ pattern, applyTo, priority, table }: Policy): object => ({
  pattern,
  'apply-to': applyTo,
  priority,
  definition: exactTable(table),
})

/** RabbitMQ's import would give a queue without x-queue-type the default type of its virtual host. */
function argumentsOf({ vhosts }: Topology, object: Queue | Exchange): FieldTable {
  const { defaultQueueType = 'classic' } = vhosts.describe(object.vhost)
  if (object.kind === 'exchange' || object.type === defaultQueueType) return object.arguments
  return new Map(object.arguments).set('x-queue-type', stringField(object.type))
}

const isDeclarable = (object: Queue | Exchange): boolean =>
  !object.name.startsWith(RESERVED_PREFIX) && !(object.kind === 'queue' && object.isExclusive)

interface PolicyGroup {
  readonly settings: object
  alternatives: string
}

/**
 * Turns the fixed arguments of earlier imports into policies, whose patterns list the names. Only one policy applies to an object, so each
 * includes and outranks the one that the objects have.
 */
class FixedPolicies {
  readonly #groups: PolicyGroup[] = []
  /** The newest group for each set of settings. */
  readonly #open = new Map<string, PolicyGroup>()

  add({ kind, vhost, name, fixedPolicy, applied }: Queue | Exchange): void {
    const { table = EMPTY_TABLE, priority = -1 } = applied?.policy ?? {}
    const fixed = Array.from(fixedPolicy ?? [], ([argument, field]) => [argument.replace(/^x-/, ''), field] as const)
    const fields = fixed.filter(([key]) => key !== 'queue-type' && !table.has(key))
    if (fields.length === 0) return
    const settings = { vhost, 'apply-to': `${kind}s`, priority: priority + 1, definition: exactTable(new Map([...fields, ...table])) }
    const key = stringifyValue(settings)
    const open = this.#open.get(key)
    if (open !== undefined && open.alternatives.length < PATTERN_LENGTH_TARGET) open.alternatives += `|${escapePattern(name)}`
    else {
      const group = { settings, alternatives: escapePattern(name) }
      this.#groups.push(group)
      this.#open.set(key, group)
    }
  }

  entries(takenNames: ReadonlySet<string>): readonly object[] {
    let number = 0
    return this.#groups.map(({ settings, alternatives }) => {
      while (takenNames.has(`robustmq-${++number}`));
      return { name: `robustmq-${number}`, pattern: `^(${alternatives})$`, ...settings }
    })
  }
}
