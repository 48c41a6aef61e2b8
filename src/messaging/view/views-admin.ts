// SPDX-License-Identifier: Apache-2.0
// Serves the views of one protocol.
import { ignoreFailure } from '#base/error'
import type { Effect } from '#contract/change/effect'
import { type ApiRoute, firstOf, invalidField } from '#contract/http/route'
import { resourceRoutes } from '#contract/resource/resource-routes'
import { KAFKA_VIEWS, ROCKETMQ_TOPICS } from '#contract/resource/views'
import { isShared } from '../share/share-filter.ts'
import { describeView, type View, type ViewProtocol, type ViewRegistry } from './view-registry.ts'

/** What a protocol adds to the administration of its views. */
export interface ViewRules {
  readonly protocol: ViewProtocol
  /** Rejects if one of the protocol's own topics has the name. */
  requireFreeName(view: View): Promise<void>
  creationEffects(view: View): readonly Effect[]
  /** Resolves when clients can read the new views. */
  afterWrite?(): Promise<void>
  /** What becomes of the progress of groups when a view is deleted, as a clause. */
  progressAfterDeletion(view: View): string
}

const itemOf = ({ name, filter }: View) => ({ name, filter })

export function viewRoutes(views: ViewRegistry, rules: ViewRules): readonly ApiRoute[] {
  const { protocol } = rules
  const show = (view: View) => ({ ...itemOf(view), source: views.isStored(view) ? ('api' as const) : ('file' as const) })
  return resourceRoutes<typeof KAFKA_VIEWS, View>(protocol === 'kafka' ? KAFKA_VIEWS : ROCKETMQ_TOPICS, {
    all: async () => {
      await views.upToDate()
      return views.all(protocol).filter((view) => views.inFile(view) === undefined)
    },
    find: async ({ name }) => {
      await views.upToDate()
      return views.find(protocol, name)
    },
    itemOf,
    show,
    list: async ({ limit }) => {
      await views.upToDate().catch(ignoreFailure)
      return firstOf(views.all(protocol), limit, show)
    },
    check: (item) => {
      if (!isShared(item.filter)) return item
      throw invalidField('body.filter', 'expected a filter without "$share/": the consumers of a group share its messages anyway')
    },
    plan: async (item, current) => {
      const view = { ...item, protocol }
      views.checkCreation(view)
      await rules.requireFreeName(view)
      return {
        effects: () => (current === undefined ? rules.creationEffects(view) : []),
        commit: (precondition) => views.create(view, precondition),
      }
    },
    planDeletion: (view) => {
      views.requireStored(view)
      return { effects: () => deletionEffects(views, rules, view), commit: (precondition) => views.remove(view, precondition) }
    },
    afterWrite: async () => await rules.afterWrite?.(),
  })
}

function deletionEffects(views: ViewRegistry, rules: ViewRules, view: View): readonly Effect[] {
  const inFile = views.inFile(view)
  const loss: Effect = { kind: 'backlog-loss', message: `${describeView(view)} ends, and ${rules.progressAfterDeletion(view)}` }
  if (inFile === undefined)
    return [
      loss,
      { kind: 'data-loss', message: `new QoS 0 messages of '${view.filter}' are stored only if a setting or another reader needs them` },
    ]
  const successor: Effect = {
    kind: 'notice',
    message: `the [[${view.protocol}.topic]] table of that name applies again, with the filter '${inFile.filter}'`,
  }
  return inFile.filter === view.filter && view.uid === undefined ? [successor] : [loss, successor]
}
