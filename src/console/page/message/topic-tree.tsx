// SPDX-License-Identifier: Apache-2.0
// The live topic tree. Each open level polls one page of its children, so the cost depends on what is shown and not on the topic count.
import { useState } from 'preact/hooks'
import { type AdminApi, queryOf } from '../../api/admin-api.ts'
import type { TopicTreeEntry, TopicTreeLevel } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { Failure } from '../../component/failure.tsx'
import { formatRate, formatSince, formatTime } from '../../component/format.ts'
import { MissingNodes } from '../../component/missing-nodes.tsx'
import { PayloadLine } from '../../component/payload.tsx'
import { Search } from '../../component/search.tsx'
import type { PageProps } from '../page.ts'
import { linkTo, replaceRoute } from '../route.ts'
import { TopicValue } from './topic-value.tsx'

const PATH = ['topics']
const PAGE_SIZE = 50
const POLL_MS = 2000

/** What all rows share. The open branches and the selected topic live in the URL, so they survive a reload. */
interface Tree {
  readonly api: AdminApi
  readonly query: URLSearchParams
}

export function TopicTree({ api, route: { query } }: PageProps) {
  // 'plant/#' is a common way to ask for everything below 'plant'.
  const prefix = (query.get('text') ?? '').replace(/(^|\/)[#+]$/, '$1')
  const selected = query.get('topic')
  return (
    <>
      <Search path={PATH} params={query} by={[['prefix', 'Topic prefix']]} placeholder="plant/, or plant/line1" />
      <div class="topic-tree">
        {/[#+]/.test(prefix) ? (
          <p class="empty">
            Type the beginning of a topic, without wildcards. To find messages by topic filter, use <a href={linkTo(['search'])}>Search</a>.
          </p>
        ) : (
          <TopLevel key={prefix} tree={{ api, query }} prefix={prefix} />
        )}
        {selected && <TopicValue key={`topic ${selected}`} api={api} topic={selected} onClose={() => toggle(query, 'topic', selected)} />}
      </div>
    </>
  )
}

function toggle(query: URLSearchParams, name: 'open' | 'topic', topic: string): void {
  const changed = new URLSearchParams(query)
  if (query.has(name, topic)) changed.delete(name, topic)
  else if (name === 'open') changed.append(name, topic)
  else changed.set(name, topic)
  replaceRoute(linkTo(PATH, changed))
}

function useLevel(api: AdminApi, prefix: string) {
  /** The cursor of each page after the first, up to the current one. */
  const [cursors, setCursors] = useState<readonly string[]>([])
  const path = `/topic-tree${queryOf({ prefix, after: cursors.at(-1), limit: PAGE_SIZE })}`
  return { prefix, cursors, setCursors, ...usePolled(path, POLL_MS, () => api.get<TopicTreeLevel>(path)) }
}

function TopLevel({ tree, prefix }: { readonly tree: Tree; readonly prefix: string }) {
  const level = useLevel(tree.api, prefix)
  const meta = level.value?.meta
  return (
    <div>
      <MissingNodes nodes={meta?.missingNodes} />
      <div class="panel table">
        <table aria-label="Topics">
          <thead>
            <tr>
              <th scope="col">Topic</th>
              <th scope="col">Last value</th>
              <th scope="col" class="number">
                Age
              </th>
              <th scope="col" class="number wide">
                Messages /s
              </th>
            </tr>
          </thead>
          <tbody>
            <Rows tree={tree} level={level} depth={0} />
          </tbody>
        </table>
        <p class="foot muted small">
          QoS 0 topics appear with their next message. A branch's rate includes its subtopics.
          {meta?.isSampled && ' Traffic is heavy, so it is sampled: rates are estimates, and values may lag.'}
          {meta?.isFull && ' There are too many active topics to watch them all, so a branch fills in after you open it.'}
        </p>
      </div>
    </div>
  )
}

interface RowProps {
  readonly tree: Tree
  readonly depth: number
}

function Branch({ tree, depth, topic }: RowProps & { readonly topic: string }) {
  return <Rows tree={tree} level={useLevel(tree.api, `${topic}/`)} depth={depth} />
}

function Rows({ tree, depth, level }: RowProps & { readonly level: ReturnType<typeof useLevel> }) {
  const { prefix, cursors, setCursors, value, failure } = level
  const next = value?.meta.next
  const isPaged = next !== undefined || cursors.length > 0
  const isEmpty = !value?.data.length
  return (
    <>
      {value?.data.map((entry) => (
        <Row key={entry.topic} tree={tree} depth={depth} entry={entry} />
      ))}
      {(isPaged || isEmpty || failure) && (
        <tr key="#">
          <td colSpan={3} class="text">
            <div class="level" style={{ '--depth': depth }}>
              {isPaged && (
                <nav class="pager" aria-label={`Pages of ${prefix || 'the top level'}`}>
                  <button type="button" disabled={cursors.length === 0} onClick={() => setCursors(cursors.slice(0, -1))}>
                    Previous
                  </button>
                  <span class="muted">Page {cursors.length + 1}</span>
                  <button type="button" disabled={value && !next} onClick={() => next && setCursors([...cursors, next])}>
                    Next
                  </button>
                </nav>
              )}
              {isEmpty && !failure && <span class="muted">{value ? 'No topics yet.' : 'Loading …'}</span>}
              <Failure of={failure} />
            </div>
          </td>
          <td class="wide" />
        </tr>
      )}
    </>
  )
}

function Row({ tree, depth, entry }: RowProps & { readonly entry: TopicTreeEntry }) {
  const { topic, hasChildren, isRetained, subtreeRate, last } = entry
  const { query } = tree
  const isOpen = hasChildren && query.has('open', topic)
  const isSelected = query.has('topic', topic)
  const name = depth === 0 ? topic : topic.slice(topic.lastIndexOf('/') + 1)
  return (
    <>
      <tr aria-current={isSelected || undefined}>
        <th scope="row">
          <div class="level" style={{ '--depth': depth }}>
            {hasChildren && (
              <button
                type="button"
                class="expander"
                aria-label={`Subtopics of ${topic}`}
                aria-expanded={isOpen}
                onClick={() => toggle(query, 'open', topic)}
              />
            )}
            <button type="button" title={topic} onClick={() => toggle(query, hasChildren && !last ? 'open' : 'topic', topic)}>
              {name === '' ? <i class="muted">empty level</i> : <code>{name}</code>}
            </button>
            {isRetained && <span class="pill wide">retained</span>}
          </div>
        </th>
        <td>{last && <PayloadLine of={last} />}</td>
        <td class="number" title={last && formatTime(last.receivedAt)}>
          {last && formatSince(last.receivedAt)}
        </td>
        <td class="number wide">{formatRate(subtreeRate)}</td>
      </tr>
      {isOpen && <Branch tree={tree} depth={depth + 1} topic={topic} />}
    </>
  )
}
