// SPDX-License-Identifier: Apache-2.0
// The stored messages of a topic, from an offset, a time or the end, and each of them whole.
import type { TargetedSubmitEvent } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { type AdminApi, queryOf } from '../../api/admin-api.ts'
import type { Message, MessagePage } from '../../api/answers.ts'
import { usePolled } from '../../api/polled.ts'
import { Failure } from '../../part/failure.tsx'
import { formatCount, formatTime } from '../../part/format.ts'
import { PAYLOAD_FORMS, PayloadBlock, PayloadLine } from '../../part/payload.tsx'
import { linkTo, type Place, replacePlace } from '../route.ts'

interface BrowserProps {
  readonly api: AdminApi
  readonly topic: string
  readonly place: Place
}

const PAGE_SIZE = 50

export function MessageBrowser({ api, topic, place: { path: here, query } }: BrowserProps) {
  const [start, form] = [query.get('from') ?? 'newest', query.get('payload') ?? 'auto']
  const isLive = start === 'newest'
  /** Cursors behind the pages that were turned. */
  const [behind, setBehind] = useState<readonly string[]>([])
  useEffect(() => setBehind([]), [start])
  const after = behind.at(-1)
  const path = `/messages${queryOf({ topic, payload: form, limit: PAGE_SIZE, ...(after === undefined ? { from: start } : { after }) })}`
  const page = usePolled(path, isLive ? 2000 : 10_000, () => api.get<MessagePage>(path))
  const messages = isLive ? (page.value?.data.toReversed() ?? []) : (page.value?.data ?? [])
  const change = (values: Readonly<Record<string, string>>): void =>
    replacePlace(linkTo(here, new URLSearchParams({ ...Object.fromEntries(query), ...values })))

  return (
    <>
      <div class="line">
        <Start start={start} onChosen={(from) => change({ from })} />
        <select aria-label="Payloads" value={form} onChange={({ currentTarget: { value } }) => change({ payload: value })}>
          {PAYLOAD_FORMS.map(([value, text]) => (
            <option key={value} value={value}>
              {text}
            </option>
          ))}
        </select>
        <a href={linkTo(['search'], new URLSearchParams({ topic }))}>Search these messages</a>
      </div>
      <Failure of={page.failure} />
      <MessageList messages={messages} topic={topic} />
      {page.value && messages.length === 0 && (
        <p class="empty">
          {start === 'newest'
            ? 'No message of this topic is stored. Those of QoS 0 are passed on without being kept.'
            : 'No message is stored from there on.'}
        </p>
      )}
      {!isLive && (
        <nav class="pager" aria-label="Pages">
          {behind.length > 0 && (
            <button type="button" onClick={() => setBehind(behind.slice(0, -1))}>
              Earlier
            </button>
          )}
          {page.value && messages.length === PAGE_SIZE && (
            <button type="button" onClick={() => setBehind([...behind, page.value?.meta.next ?? ''])}>
              Later
            </button>
          )}
        </nav>
      )}
    </>
  )
}

/** A row for each message, one of which may be opened. `topic`: the topic or filter that was asked for. */
export function MessageList({ messages, topic }: { readonly messages: readonly Message[]; readonly topic: string }) {
  const [chosen, setChosen] = useState<string>()
  if (messages.length === 0) return null
  return (
    <ul class="panel messages" aria-label="Messages">
      {messages.map((message) => (
        <MessageRow
          key={keyOf(message)}
          message={message}
          origin={originOf(message, topic)}
          isOpen={chosen === keyOf(message)}
          onToggle={() => setChosen(chosen === keyOf(message) ? undefined : keyOf(message))}
        />
      ))}
    </ul>
  )
}

/** Each partition of a Kafka topic counts its offsets by itself. */
const keyOf = ({ topic, partition, offset }: Message): string => `${offset} ${partition} ${topic}`

/** `asked`: a topic or a filter. */
const originOf = ({ topic, partition, qos }: Message, asked: string): string =>
  topic !== asked ? topic : partition === undefined ? `QoS ${qos}` : `partition ${partition}`

const STARTS = [
  ['newest', 'The last ones'],
  ['earliest', 'From the first'],
  ['offset', 'From an offset'],
  ['time', 'From a time'],
] as const

/** `start`: 'newest', 'earliest', an offset, or a time as the API takes it. */
function Start({ start, onChosen }: { readonly start: string; readonly onChosen: (start: string) => void }) {
  const kindNow = start === 'newest' || start === 'earliest' ? start : /^\d+$/.test(start) ? 'offset' : 'time'
  const [kind, setKind] = useState<string>(kindNow)
  useEffect(() => setKind(kindNow), [kindNow])
  const choose = (next: string): void => {
    setKind(next)
    if (next === 'newest' || next === 'earliest') onChosen(next)
  }
  const go = (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault()
    const value = String(new FormData(event.currentTarget).get('value'))
    if (value !== '') onChosen(kind === 'time' ? new Date(value).toISOString() : value)
  }
  return (
    <>
      <select aria-label="Begin" value={kind} onChange={({ currentTarget: { value } }) => choose(value)}>
        {STARTS.map(([value, text]) => (
          <option key={value} value={value}>
            {text}
          </option>
        ))}
      </select>
      {(kind === 'offset' || kind === 'time') && (
        <form class="line" onSubmit={go}>
          {kind === 'offset' ? (
            <input name="value" type="number" min="0" aria-label="Offset" defaultValue={kindNow === kind ? start : ''} required />
          ) : (
            <input
              name="value"
              type="datetime-local"
              step="1"
              aria-label="Time"
              defaultValue={kindNow === kind ? localTime(start) : ''}
              required
            />
          )}
          <button type="submit">Go</button>
        </form>
      )}
    </>
  )
}

/** As a field for times takes it: local, without a zone. */
function localTime(time: string): string {
  const date = new Date(time)
  return new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 19)
}

interface MessageRowProps {
  readonly message: Message
  readonly origin: string
  readonly isOpen: boolean
  readonly onToggle: () => void
}

const MessageRow = ({ message, origin, isOpen, onToggle }: MessageRowProps) => (
  <li>
    <button type="button" class="row" aria-expanded={isOpen} onClick={onToggle}>
      <span class="muted number">{formatCount(message.offset)}</span>
      <span class="muted">{formatTime(message.storedAt)}</span>
      <span class="muted">
        {origin}
        {message.retain && ', retained'}
      </span>
      <PayloadLine of={message} />
    </button>
    {isOpen && (
      <div class="body">
        <PayloadBlock of={message} />
        {message.expiresAt !== undefined && <p class="muted small">Expires {formatTime(message.expiresAt)}</p>}
        {message.properties !== undefined && <pre>{JSON.stringify(message.properties, undefined, 2)}</pre>}
      </div>
    )}
  </li>
)
