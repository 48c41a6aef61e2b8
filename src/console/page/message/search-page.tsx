// SPDX-License-Identifier: Apache-2.0
// Search: the stored messages of some topics and a range of time that meet a condition, and a chart of their number or of a value in them.
import type { TargetedSubmitEvent } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import type { AdminApi } from '../../api/admin-api.ts'
import { type FoundPage, linesOf, type Searched, type SeriesPart, useSearched } from '../../api/searched.ts'
import { Field, SelectField } from '../../part/dialog-form.tsx'
import { Failure } from '../../part/failure.tsx'
import { formatCount, formatDuration } from '../../part/format.ts'
import { Title } from '../../part/title.tsx'
import type { PageProps } from '../page.ts'
import { linkTo } from '../route.ts'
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

/** It stands in the address, so that a link repeats the search. */
function questionIn(query: URLSearchParams) {
  const text = (name: string, otherwise = ''): string => query.get(name) ?? otherwise
  return {
    messages: { topic: text('topic'), from: text('from', 'now-1h'), to: text('to', 'now'), where: text('where') },
    chart: { value: text('value'), fn: text('fn', 'avg'), by: text('by') },
  }
}

interface ResultProps {
  readonly api: AdminApi
  readonly question: ReturnType<typeof questionIn>
}

export function SearchPage({ api, place: { path, query } }: PageProps) {
  /** The same question is asked anew: "now" has moved. */
  const [repeats, setRepeats] = useState(0)
  const question = questionIn(query)
  const { messages, chart } = question
  const send = (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault()
    const given = [...new FormData(event.currentTarget)].map(([name, value]) => [name, String(value)]).filter(([, value]) => value !== '')
    const asked = new URLSearchParams(given)
    if (String(asked) === String(query)) setRepeats(repeats + 1)
    else location.hash = linkTo(path, asked)
  }
  return (
    <>
      <Title text="Search" note="Stored messages by topic, time and content" />
      <form key={String(query)} class="panel fields" onSubmit={send}>
        <div class="question">
          <Field name="topic" label="Topic or filter" value={messages.topic} placeholder="plant/#" isRequired />
          <Field name="from" label="From" value={messages.from} placeholder="now-1h, 2026-01-31" />
          <Field name="to" label="To" value={messages.to} placeholder="now, 2026-01-31T09:30:00Z" />
        </div>
        <Field name="where" label="Condition" value={messages.where} placeholder='payload.temp > 30 && topic.endsWith("/oven")' />
        <div class="question">
          <Field name="value" label="Value to draw" value={chart.value} placeholder="payload.temp; without one, messages are counted" />
          <SelectField name="fn" label="Of each interval" value={chart.fn} options={AGGREGATES} />
          <SelectField name="by" label="Lines" value={chart.by} options={GROUPINGS} />
          <button type="submit" class="main">
            Search
          </button>
        </div>
      </form>
      {messages.topic !== '' && <Chart key={`chart ${repeats} ${query}`} api={api} question={question} />}
      {messages.topic !== '' && <Found key={`found ${repeats} ${query}`} api={api} question={question} />}
    </>
  )
}

function Chart({ api, question: { messages, chart } }: ResultProps) {
  const isCount = chart.value.trim() === ''
  const searched = useSearched<SeriesPart>(api, '/series', { ...messages, ...chart, ...(isCount && { fn: 'count' }), partial: true })
  const lines = useMemo(() => [...linesOf(searched.answers)], [searched.answers])
  const meta = searched.answers[0]?.meta
  const what = isCount ? 'Messages' : `${AGGREGATES.find(([fn]) => fn === chart.fn)?.[1] ?? chart.fn} of ${chart.value}`
  return (
    <section class="panel fields" aria-label="Chart">
      <h2>
        {what} {meta !== undefined && <span class="muted">by {formatDuration(meta.everyMs / 1000)}</span>}
      </h2>
      {/* A part of a series would look like a whole one with other values. */}
      {meta !== undefined && !searched.hasMore && lines.length > 0 && (
        <SeriesChart lines={lines.slice(0, LINES_MAX).map(([topic, rows]) => [topic || messages.topic, rows])} meta={meta} />
      )}
      {!searched.hasMore && lines.length === 0 && <p class="muted">There is nothing to draw.</p>}
      {!searched.hasMore && lines.length > LINES_MAX && (
        <p class="muted">
          The first {LINES_MAX} of {lines.length} topics are drawn.
        </p>
      )}
      <Progress of={searched} more="Go on" />
    </section>
  )
}

function Found({ api, question: { messages: asked } }: ResultProps) {
  const searched = useSearched<FoundPage>(api, '/messages', { ...asked, order: 'newest', limit: PAGE_SIZE }, PAGE_SIZE)
  const messages = searched.answers.flatMap(({ data }) => data)
  return (
    <section class="fields" aria-label="Found">
      <MessageList messages={messages} topic={asked.topic} />
      {messages.length === 0 && !searched.hasMore && (
        <p class="empty">No stored message fits. Those of QoS 0 are passed on without being kept.</p>
      )}
      <Progress of={searched} more="More" />
    </section>
  )
}

function Progress({ of: searched, more }: { readonly of: Searched<unknown>; readonly more: string }) {
  const { scanned, skipped, isBusy, hasMore, failure, answers } = searched
  return (
    <div>
      <Failure of={failure} />
      <p class="line">
        {hasMore && (
          <button type="button" onClick={isBusy ? searched.stop : searched.goOn}>
            {isBusy ? 'Stop' : failure === undefined ? more : 'Try again'}
          </button>
        )}
        <span class="muted" role="status">
          {isBusy && 'Searching… '}
          {answers.length > 0 && `Looked at ${formatCount(scanned)} messages${hasMore ? ' so far' : ''}.`}
          {skipped > 0 && ` Skipped ${formatCount(skipped)} that the expressions do not fit: no JSON, or a field is missing.`}
        </span>
      </p>
    </div>
  )
}
