// SPDX-License-Identifier: Apache-2.0
// Pages through a topic's stored messages, starting at either end, an offset or a time.

import type { TargetedSubmitEvent } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { type AdminApi, queryOf } from '../../api/admin-api.ts'
import type { Message, MessagePage } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { topicPayload } from '../../api/whole-payload.ts'
import { Failure } from '../../component/failure.tsx'
import { formatCount, formatTime } from '../../component/format.ts'
import { PAYLOAD_ENCODINGS, PayloadBlock, PayloadLine } from '../../component/payload.tsx'
import { TimeInput } from '../../component/time-input.tsx'
import { linkTo, type PageRoute, replaceRoute } from '../route.ts'
import { PayloadDownload } from './downloads.tsx'
import { KafkaFields } from './kafka-fields.tsx'

interface BrowserProps {
  readonly api: AdminApi
  readonly topic: string
  readonly route: PageRoute
}

const PAGE_SIZE = 50

export function MessageBrowser({ api, topic, route: { path: here, query } }: BrowserProps) {
  const [start, form] = [query.get('from') ?? 'newest', query.get('payload') ?? 'auto']
  const decode = query.get('decode') ?? ''
  const isLive = start === 'newest'
  /** The cursor after each page visited so far. */
  const [cursors, setCursors] = useState<readonly string[]>([])
  useEffect(() => setCursors([]), [start])
  const after = cursors.at(-1)
  const path = `/messages${queryOf({ topic, payload: form, decode, limit: PAGE_SIZE, ...(after === undefined ? { from: start } : { after }) })}`
  const page = usePolled(path, isLive ? 2000 : 10_000, () => api.get<MessagePage>(path))
  const messages = isLive ? (page.value?.data.toReversed() ?? []) : (page.value?.data ?? [])
  const change = (values: Readonly<Record<string, string>>): void =>
    replaceRoute(linkTo(here, new URLSearchParams({ ...Object.fromEntries(query), ...values })))
  const startAt = (from: string): void => {
    setCursors([])
    change({ from })
  }

  return (
    <>
      <div class="line">
        <StartSelector start={start} onChosen={startAt} />
        <select aria-label="Payloads" value={form} onChange={({ currentTarget: { value } }) => change({ payload: value })}>
          {PAYLOAD_ENCODINGS.map(([value, text]) => (
            <option key={value} value={value}>
              {text}
            </option>
          ))}
        </select>
        <input
          aria-label="Decode with schema"
          placeholder="Decode with schema"
          defaultValue={decode}
          onChange={({ currentTarget: { value } }) => change({ decode: value.trim() })}
        />
        <a href={linkTo(['search'], new URLSearchParams({ topic, ...(decode !== '' && { decode }) }))}>Search these messages</a>
      </div>
      <Failure of={page.failure} />
      <MessageList api={api} messages={messages} topic={topic} />
      {page.value && messages.length === 0 && (
        <p class="empty">
          {start === 'newest'
            ? 'This topic has no stored messages. QoS 0 messages are delivered without being stored.'
            : 'There are no messages after this position.'}
        </p>
      )}
      {!isLive && (
        <nav class="pager" aria-label="Pages">
          {cursors.length > 0 && (
            <button type="button" onClick={() => setCursors(cursors.slice(0, -1))}>
              Earlier
            </button>
          )}
          {/* A page of large messages is short although more follow. */}
          {messages.length > 0 && (
            <button type="button" onClick={() => setCursors([...cursors, page.value?.meta.next ?? ''])}>
              Later
            </button>
          )}
        </nav>
      )}
    </>
  )
}

/** One expandable row per message. `topic` is the requested topic or filter. */
export function MessageList({ api, messages, topic }: Omit<BrowserProps, 'route'> & { readonly messages: readonly Message[] }) {
  const [chosen, setChosen] = useState<string>()
  if (messages.length === 0) return null
  return (
    <ul class="panel messages" aria-label="Messages">
      {messages.map((message) => (
        <MessageRow
          key={keyOf(message)}
          api={api}
          message={message}
          origin={originOf(message, topic)}
          isOpen={chosen === keyOf(message)}
          onToggle={() => setChosen(chosen === keyOf(message) ? undefined : keyOf(message))}
        />
      ))}
    </ul>
  )
}

/** Offsets are unique only within a partition. */
const keyOf = ({ topic, partition, offset }: Message): string => `${offset} ${partition} ${topic}`

/** Shows the message's topic if it differs from the requested one, otherwise its partition or QoS. */
const originOf = ({ topic, kafka, partition = kafka?.partition, qos }: Message, requested: string): string =>
  topic !== requested ? topic : partition === undefined ? `QoS ${qos}` : `partition ${partition}`

const STARTS = [
  ['newest', 'Latest'],
  ['earliest', 'From the earliest'],
  ['offset', 'From an offset'],
  ['time', 'From a time'],
] as const

/** `start` is 'newest', 'earliest', an offset, or a time in any form that the API reads, such as 'now-1h'. */
function StartSelector({ start, onChosen }: { readonly start: string; readonly onChosen: (start: string) => void }) {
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
    if (value !== '') onChosen(value)
  }
  return (
    <>
      <select aria-label="Start" value={kind} onChange={({ currentTarget: { value } }) => choose(value)}>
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
            <TimeInput key={start} name="value" label="Time" value={start} isRequired />
          )}
          <button type="submit">Go</button>
          {start.startsWith('now') && <span class="muted">Showing from {start}</span>}
        </form>
      )}
    </>
  )
}

interface MessageRowProps {
  readonly api: AdminApi
  readonly message: Message
  readonly origin: string
  readonly isOpen: boolean
  readonly onToggle: () => void
}

const MessageRow = ({ api, message, origin, isOpen, onToggle }: MessageRowProps) => (
  <li>
    <button type="button" class="row" aria-expanded={isOpen} onClick={onToggle}>
      <span class="muted number">{formatCount(message.offset)}</span>
      <span class="muted">{formatTime(message.storedAt)}</span>
      <span class="muted">
        {origin}
        {message.retain && ', retained'}
      </span>
      <span class="payload">
        {message.kafka?.key !== undefined && (
          <code class="pill key" title="Key">
            {message.kafka.key}
          </code>
        )}
        <PayloadLine of={message} />
      </span>
    </button>
    {isOpen && (
      <div class="body">
        <PayloadBlock of={message} />
        {message.payloadBytes > 0 && (
          <PayloadDownload name={`${message.topic}-${message.offset}`} load={(signal) => topicPayload(api, message, signal)} />
        )}
        {message.expiresAt !== undefined && <p class="muted small">Expires {formatTime(message.expiresAt)}</p>}
        {message.kafka && <KafkaFields of={message.kafka} />}
        {message.properties !== undefined && message.kafka === undefined && <pre>{JSON.stringify(message.properties, undefined, 2)}</pre>}
        {message.id !== undefined && <a href={linkTo(['message-status', message.id])}>Who got it?</a>}
      </div>
    )}
  </li>
)
