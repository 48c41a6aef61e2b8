// SPDX-License-Identifier: Apache-2.0
// Virtual hosts in links, API paths, filters and forms. The controls are hidden while there is only one virtual host.
import { type AdminApi, queryOf, segmentOf } from '../../api/admin-api.ts'
import type { AmqpVhost, ListResponse } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { FilterSelect } from '../../component/search.tsx'
import type { Column } from '../../component/table.tsx'
import type { Item } from '../../resource/declarations.ts'
import type { DraftOptions } from '../../resource/use-draft.ts'
import { linkTo, type PageRoute } from '../route.ts'

const DEFAULT_VHOST = '/'
const POLL_INTERVAL_MS = 60_000

type Section = 'queues' | 'exchanges'

export interface Resource {
  readonly vhost: string
  readonly name: string
}

/** The resource of a detail page, whose path is SECTION/NAME or SECTION/NAME/VHOST. */
export const resourceOf = ({ path: [, name = '', vhost = DEFAULT_VHOST] }: PageRoute): Resource => ({ vhost, name })

export const resourceLink = (section: Section, { vhost, name }: Resource): string =>
  linkTo(vhost === DEFAULT_VHOST ? [section, name] : [section, name, vhost])

export const apiPath = (section: Section, { vhost, name }: Resource, suffix = ''): string =>
  `/amqp/${section}/${segmentOf(name)}${suffix}${queryOf({ vhost })}`

export const resourceKey = ({ vhost, name }: Resource): string => JSON.stringify([vhost, name])

export function useVhosts(api: AdminApi): readonly string[] {
  const { value } = usePolled('vhosts', POLL_INTERVAL_MS, () => api.get<ListResponse<AmqpVhost>>('/amqp/vhosts'))
  return value?.data.map(({ name }) => name) ?? []
}

export const vhostColumns = (vhosts: readonly string[]): readonly Column<Resource>[] =>
  vhosts.length > 1 ? [{ title: 'Virtual host', isWide: true, render: ({ vhost }) => vhost }] : []

interface VhostProps {
  readonly vhosts: readonly string[]
  readonly route: PageRoute
}

export const VhostFilter = ({ vhosts, route: { path, query } }: VhostProps) =>
  vhosts.length > 1 ? (
    <FilterSelect
      path={path}
      params={query}
      name="vhost"
      label="Virtual host"
      options={[['', 'All virtual hosts'], ...vhosts.map((name) => [name, name] as const)]}
    />
  ) : null

/** The options of a form whose new item belongs to a virtual host. */
export const inVhost = (vhosts: readonly string[], { query }: PageRoute, preset: Item = {}): DraftOptions => ({
  preset: { vhost: query.get('vhost') || (vhosts.length === 1 ? vhosts[0] : DEFAULT_VHOST), ...preset },
  hidden: vhosts.length > 1 ? [] : ['vhost'],
  schemas: { vhost: { enum: vhosts } },
})
