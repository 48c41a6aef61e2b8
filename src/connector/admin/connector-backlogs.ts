// SPDX-License-Identifier: Apache-2.0
// The backlogs of connectors and sites, as sources of the broker's ranking of all readers.
import { ignoreFailure } from '#base/error'
import { filtersOf } from '../definition/definition.ts'
import type { Connectors } from '../run/connectors.ts'
import type { ConnectorService } from './connector-service.ts'
import type { LinkService } from './link-service.ts'

const SITES_PER_STEP = 50

/** All counts are estimates, because a lag includes the other topics of the same logs. */
export const connectorBacklogs = (service: ConnectorService, connectors: Connectors) =>
  async function* () {
    for (const { name, lag } of (await service.list()).connectors) {
      // A connector that does not run has no lag, so its backlog is counted from its saved cursors.
      const table = connectors.known.get(name)?.table
      const messages =
        lag?.records ?? (table === undefined ? 0 : await connectors.holds.estimate(name, filtersOf(table)).catch(ignoreFailure))
      yield [messages === undefined ? undefined : { name, messages, isEstimate: true }]
    }
  }

/** What this hub has yet to send to its sites. An edge's own link is a connector. */
export const siteBacklogs = (service: LinkService) =>
  async function* () {
    let after: string | undefined
    do {
      const { links, next } = await service.page({ limit: SITES_PER_STEP, after })
      yield links.filter(({ side }) => side === 'hub').map(({ name, outgoing }) => ({ name, messages: outgoing.backlog, isEstimate: true }))
      after = next
    } while (after !== undefined)
  }
