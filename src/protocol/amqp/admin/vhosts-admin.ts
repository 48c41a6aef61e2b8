// SPDX-License-Identifier: Apache-2.0
// Serves virtual hosts.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type ApiRoute, firstOf, invalidField } from '#contract/http/route'
import { areEqual } from '#contract/resource/item'
import { VHOSTS } from '#contract/resource/vhosts'
import type { Precondition } from '../topology/store.ts'
import { type VirtualHost, type VirtualHostChange, validateVhost } from '../topology/virtual-hosts.ts'
import { type AdminDeps, checkField, isKnownVhost, knownVhosts } from './common-admin.ts'
import { delayedMessageEffects, queueDeletionEffects } from './deletion-effects.ts'
import { type TopologyPlan, topologyRoutes } from './topology-routes.ts'

type Stored = VirtualHost & { readonly isOpen: boolean }

const DEFAULTS = { description: '', tags: [], defaultQueueType: 'classic' as const }

const itemOf = ({ name, description, tags, defaultQueueType = 'classic', isOpen }: Stored) => ({
  name,
  description,
  tags: [...tags],
  defaultQueueType,
  ...(!isOpen && { closed: true as const }),
})

/** `commit` resolves with whether the virtual host is new. */
export const planVhost = ({ topology }: AdminDeps, change: VirtualHostChange) => ({
  commit: (precondition?: Precondition) => topology.vhosts.put(change, precondition),
})

/** `commit` resolves with whether the virtual host existed. */
export function planVhostDeletion(deps: AdminDeps, name: string): TopologyPlan {
  const { vhosts, catalog } = deps.topology
  vhosts.checkDeletable(name)
  return {
    effects: async ({ estimate }) => [
      ...(await queueDeletionEffects(deps, [...catalog.queues(name).values()], estimate)),
      ...[...catalog.exchanges(name).values()].flatMap(delayedMessageEffects),
    ],
    commit: (precondition) => vhosts.delete(name, precondition),
  }
}

export function vhostRoutes(deps: AdminDeps): readonly ApiRoute[] {
  const { vhosts, catalog } = deps.topology
  const storedOf = (name: string): Stored => ({ ...vhosts.describe(name), isOpen: vhosts.has(name) })
  const isOnlyConfigured = (vhost: Stored): boolean =>
    vhosts.isConfigured(vhost.name) && areEqual(VHOSTS, itemOf(vhost), { ...DEFAULTS, name: vhost.name })
  const show = (vhost: Stored) => ({
    ...itemOf(vhost),
    queues: catalog.queues(vhost.name).size,
    state: vhost.isOpen
      ? ('open' as const)
      : catalog.vhostRows.get(vhost.name)?.state === 'deleting'
        ? ('deleting' as const)
        : ('closed' as const),
    configured: vhosts.isConfigured(vhost.name),
  })
  return topologyRoutes(deps, VHOSTS, {
    all: () =>
      knownVhosts(deps)
        .map(storedOf)
        .filter((vhost) => !isOnlyConfigured(vhost)),
    read: ({ name }) => (isKnownVhost(deps, name) ? storedOf(name) : undefined),
    itemOf,
    show,
    list: ({ limit }) => firstOf(knownVhosts(deps), limit, (name) => show(storedOf(name))),
    merge: (update, current) => ({ ...(current ? itemOf({ ...current, isOpen: true }) : DEFAULTS), ...update }),
    check: (item) => {
      if (item.closed) throw invalidField('body.closed', 'only its removal from amqp.virtual_hosts closes a virtual host')
      checkField('body.name', () => validateVhost({ name: item.name }))
      checkField('body', () => validateVhost(item))
      return item
    },
    plan: (item, current, { operation }) => {
      if (operation === 'create' && current?.isOpen)
        throw new PlatformError(ERROR_CODES.conflict, `the virtual host '${item.name}' exists already`)
      // RabbitMQ's export tells a type that was chosen from none.
      const isTypeKept = item.defaultQueueType === (current?.defaultQueueType ?? 'classic')
      return planVhost(deps, isTypeKept ? { ...item, defaultQueueType: undefined } : item)
    },
    // A resource file has only added the properties to a configured virtual host.
    planDeletion: ({ name }, { operation }) =>
      operation === undefined && vhosts.isConfigured(name) ? planVhost(deps, { ...DEFAULTS, name }) : planVhostDeletion(deps, name),
  })
}
