// SPDX-License-Identifier: Apache-2.0
// Live stream of client and session events.
import { useState } from 'preact/hooks'
import { queryOf } from '../../api/admin-api.ts'
import type { BrokerEvent } from '../../api/types.ts'
import { useEventStream } from '../../api/use-event-stream.ts'
import { formatClock, formatCount } from '../../component/format.ts'
import { FilterSelect, Search, searchTextOf } from '../../component/search.tsx'
import { Title } from '../../component/title.tsx'
import type { PageProps } from '../page.ts'
import { linkTo } from '../route.ts'
import { Stream } from './stream.tsx'

const PATH = ['events']
const KINDS = [
  ['', 'All events'],
  ['client_connected,client_disconnected', 'Connects and disconnects'],
  ['refused', 'Refusals'],
  ['message_dropped', 'Dropped messages'],
  ['session_subscribed,session_unsubscribed', 'Subscriptions'],
  ['session_expired,session_taken_over', 'Sessions'],
] as const
/** Highlights the event kinds that indicate a problem. */
const COLOURS: Readonly<Record<string, string>> = {
  refused: 'bad',
  message_dropped: 'warn',
  lost: 'warn',
  silent: 'bad',
  alarm_raised: 'bad',
}

export function EventsPage({ api, route: { query } }: PageProps) {
  const [isPaused, setPaused] = useState(false)
  const path = `/events${queryOf({ clientId: searchTextOf(query, 'clientId', true), kind: query.get('kind') ?? undefined })}`
  const events = useEventStream<BrokerEvent>(api, path, true)
  return (
    <>
      <Title text="Events" note={`${formatCount(events.count)} since this page was opened`} />
      <Search path={PATH} params={query} by={[['clientId', 'Client id is']]} placeholder="Filter by client id">
        <FilterSelect path={PATH} params={query} name="kind" label="Kind" options={KINDS} />
      </Search>
      <Stream
        stream={events}
        isPaused={isPaused}
        onPause={() => setPaused(!isPaused)}
        empty="No events yet. New events appear here."
        show={({ time, kind, clientId, node, details }) => (
          <>
            <time class="muted">{formatClock(time)}</time>
            <span class={COLOURS[kind]}>{kind.replaceAll('_', ' ')}</span>
            <span>{clientId !== undefined && <a href={linkTo(['clients', clientId])}>{clientId}</a>}</span>
            <span class="muted rest">
              {Object.entries({ ...details, ...(node !== undefined && { node }) })
                .map(([name, value]) => `${name} ${value}`)
                .join(', ')}
            </span>
          </>
        )}
      />
    </>
  )
}
