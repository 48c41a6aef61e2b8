// SPDX-License-Identifier: Apache-2.0
// Lists this cluster's links to hubs and the sites that link to it, with their last contact, backlog and losses.
import { segmentOf } from '../../api/admin-api.ts'
import type { Link } from '../../api/types.ts'
import { usePagedList } from '../../api/use-paged-list.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { formatCount, formatSince } from '../../component/format.ts'
import { List } from '../../component/list.tsx'
import { Search, searchTextOf } from '../../component/search.tsx'
import type { Column } from '../../component/table.tsx'
import { Outcome, Title } from '../../component/title.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import { hasRole, type PageProps } from '../page.ts'

const PATH = ['sites']

export function SitesPage({ api, role, route: { query } }: PageProps) {
  const page = usePagedList<Link>(api, '/links', { name: searchTextOf(query, 'name', true) }, query)
  const actions = useActionRunner(() => page.refresh())
  const forget = ({ name }: Link) => (
    <ConfirmedButton
      text="Forget"
      question={`Forget the site ${name}?`}
      explanation="Its backlog will not be sent. An edge that still runs connects again as a new site."
      api={api}
      actions={actions}
      change={['DELETE', `/links/sites/${segmentOf(name)}`]}
      notice={`${name} was forgotten.`}
    />
  )
  const columns: readonly Column<Link>[] = [
    { title: 'Name', kind: 'text', render: nameOf },
    { title: 'State', kind: 'text', render: stateOf },
    { title: 'Last contact', render: ({ lastContactAt }) => (lastContactAt === undefined ? 'never' : `${formatSince(lastContactAt)} ago`) },
    { title: 'Outgoing', kind: 'text', render: ({ outgoing }) => directionOf(outgoing, 'sent') },
    { title: 'Incoming', kind: 'text', render: ({ incoming }) => directionOf(incoming, 'received') },
    { title: '', render: (link) => link.side === 'hub' && hasRole(role, 'admin') && forget(link) },
  ]
  return (
    <>
      <Title text="Sites" note="Edges that link to this cluster, and its own links to hubs" />
      <Search path={PATH} params={query} by={[['name', 'Name contains']]} />
      <Outcome of={actions} />
      <List
        label="Sites"
        page={page}
        keyOf={({ side, name }) => `${side} ${name}`}
        columns={columns}
        empty="There are no sites. An edge needs a [[link]], and the hub a user that may link."
        path={PATH}
        params={query}
        isHighlighted={({ state, outgoing, incoming }) => state === 'blocked' || outgoing.lost + incoming.lost > 0}
      />
    </>
  )
}

const nameOf = ({ name, side, peer }: Link) => (
  <>
    {name} <span class="muted">{side === 'edge' ? 'link' : 'site'}</span>
    {peer !== undefined && <div class="muted">{peer}</div>}
  </>
)

const stateOf = ({ state, node, problem }: Link) => (
  <>
    <span class={state === 'connected' ? 'good' : state === 'blocked' ? 'bad' : undefined}>{state}</span>
    {node !== undefined && <span class="muted"> on node {node}</span>}
    {problem !== undefined && <div class="muted">{problem}</div>}
  </>
)

const directionOf = ({ messages, backlog, oldestAt, deadLetters, lost }: Link['outgoing'], verb: string) => (
  <>
    {formatCount(messages)} {verb}
    {backlog > 0 && (
      <div>
        {formatCount(backlog)} waiting{oldestAt !== undefined && ` for up to ${formatSince(oldestAt)}`}
      </div>
    )}
    {deadLetters > 0 && <div>{formatCount(deadLetters)} refused</div>}
    {lost > 0 && <div class="bad">{formatCount(lost)} lost</div>}
  </>
)
