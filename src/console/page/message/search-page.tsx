// SPDX-License-Identifier: Apache-2.0
// The Search page: finds stored messages by topic, time range and condition, and charts their count or a payload value.

import type { TargetedSubmitEvent } from 'preact'
import { useMemo } from 'preact/hooks'
import type { AdminApi } from '../../api/admin-api.ts'
import type { MessagePage, SeriesPart } from '../../api/types.ts'
import { linesOf, type SearchState, useSearch } from '../../api/use-search.ts'
import { Field, SelectField } from '../../component/dialog-form.tsx'
import { Failure } from '../../component/failure.tsx'
import { formatCount, formatDuration } from '../../component/format.ts'
import { PayloadTypeField } from '../../component/payload-type-field.tsx'
import { Title } from '../../component/title.tsx'
import type { PageProps } from '../page.ts'
import { useSubmission } from '../route.ts'
import { MessageList } from './message-browser.tsx'
import { LINES_MAX, SeriesChart } from './series-chart.tsx'

const PAGE_SIZE = 50
const AGGREGATES = [
  ['avg', 'Average'],
  ['min', 'Minimum'],
  ['max', 'Maximum'],
  ['sum', 'Sum'],
] as const
const GROUPINGS = [
  ['', 'One for all topics'],
  ['topic', 'One for each topic'],
] as const

/** The criteria live in the URL, so a link reproduces the search. */
function criteriaIn(query: URLSearchParams) {
  const text = (name: string, otherwise = ''): string => query.get(name) ?? otherwise
  return {
    messages: {
      topic: text('topic'),
      from: text('from', 'now-1h'),
      to: text('to', 'now'),
      where: text('where'),
      decode: text('decode'),
      payloadType: text('payloadType'),
    },
    chart: { value: text('value'), fn: text('fn', 'avg'), by: text('by') },
  }
}

interface ResultProps {
  readonly api: AdminApi
  readonly criteria: ReturnType<typeof criteriaIn>
}

export function SearchPage({ api, route }: PageProps) {
  const { query } = route
  const { run, submit } = useSubmission(route)
  const criteria = criteriaIn(query)
  const { messages, chart } = criteria
  const send = (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault()
    const given = [...new FormData(event.currentTarget)].map(([name, value]) => [name, String(value)]).filter(([, value]) => value !== '')
    submit(new URLSearchParams(given))
  }
  return (
    <>
      <Title text="Search" note="Stored messages by topic, time and content" />
      <form key={String(query)} class="panel fields" onSubmit={send}>
        <div class="question">
          <Field name="topic" label="Topic or filter" value={messages.topic} placeholder="plant/#" isRequired />
          <Field name="from" label="From (UTC)" value={messages.from} placeholder="now-1h, 2026-01-31" />
          <Field name="to" label="To (UTC)" value={messages.to} placeholder="now, 2026-01-31T09:30:00Z" />
          <Field name="decode" label="Decode with schema" value={messages.decode} placeholder="reading:3, auto, cbor or sparkplug" />
        </div>
        <Field name="where" label="Condition" value={messages.where} placeholder='payload.temp > 30 && topic.endsWith("/oven")' />
        <div class="question">
          <PayloadTypeField name="payloadType" value={messages.payloadType} />
          <Field name="value" label="Value to plot" value={chart.value} placeholder="payload.temp; without one, messages are counted" />
          <SelectField name="fn" label="Aggregate" value={chart.fn} options={AGGREGATES} />
          <SelectField name="by" label="Lines" value={chart.by} options={GROUPINGS} />
          <button type="submit" class="main">
            Search
          </button>
        </div>
      </form>
      {messages.topic !== '' && <Chart key={`chart ${run}`} api={api} criteria={criteria} />}
      {messages.topic !== '' && <Results key={`found ${run}`} api={api} criteria={criteria} />}
    </>
  )
}

function Chart({ api, criteria: { messages, chart } }: ResultProps) {
  const isCount = chart.value.trim() === ''
  const search = useSearch<SeriesPart>(api, '/series', { ...messages, ...chart, ...(isCount && { fn: 'count' }), partial: true })
  const lines = useMemo(() => [...linesOf(search.responses)], [search.responses])
  const meta = search.responses[0]?.meta
  const heading = isCount ? 'Messages' : `${AGGREGATES.find(([fn]) => fn === chart.fn)?.[1] ?? chart.fn} of ${chart.value}`
  return (
    <section class="panel fields" aria-label="Chart">
      <h2>
        {heading} {meta !== undefined && <span class="muted">by {formatDuration(meta.everyMs / 1000)}</span>}
      </h2>
      {/* Partial aggregates would look like final values, so only complete series are plotted. */}
      {meta !== undefined && !search.hasMore && lines.length > 0 && (
        <SeriesChart lines={lines.slice(0, LINES_MAX).map(([topic, rows]) => [topic || messages.topic, rows])} meta={meta} />
      )}
      {!search.hasMore && lines.length === 0 && <p class="muted">There is nothing to plot.</p>}
      {!search.hasMore && lines.length > LINES_MAX && (
        <p class="muted">
          The first {LINES_MAX} of {lines.length} topics are plotted.
        </p>
      )}
      <Progress of={search} more="Continue" />
    </section>
  )
}

function Results({ api, criteria: { messages: params } }: ResultProps) {
  const search = useSearch<MessagePage>(api, '/messages', { ...params, order: 'newest', limit: PAGE_SIZE }, PAGE_SIZE)
  const messages = search.responses.flatMap(({ data }) => data)
  return (
    <section class="fields" aria-label="Results">
      <MessageList api={api} messages={messages} topic={params.topic} />
      {messages.length === 0 && !search.hasMore && (
        <p class="empty">No matching messages. QoS 0 messages are delivered without being stored.</p>
      )}
      <Progress of={search} more="More" />
    </section>
  )
}

function Progress({ of: search, more }: { readonly of: SearchState<unknown>; readonly more: string }) {
  const { scanned, skipped, isBusy, hasMore, failure, responses } = search
  return (
    <div>
      <Failure of={failure} />
      <p class="line">
        {hasMore && (
          <button type="button" onClick={isBusy ? search.stop : search.resume}>
            {isBusy ? 'Stop' : failure === undefined ? more : 'Try again'}
          </button>
        )}
        <span class="muted" role="status">
          {isBusy && 'Searching… '}
          {responses.length > 0 && `Scanned ${formatCount(scanned)} messages${hasMore ? ' so far' : ''}.`}
          {skipped > 0 && ` Skipped ${formatCount(skipped)} that could not be evaluated (not JSON, or a missing field).`}
        </span>
      </p>
    </div>
  )
}
