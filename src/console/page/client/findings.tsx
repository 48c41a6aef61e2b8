// SPDX-License-Identifier: Apache-2.0
// Runs a delivery diagnosis and lists the broker's findings, causes first.
import type { TargetedSubmitEvent } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { type AdminApi, queryOf } from '../../api/admin-api.ts'
import type { Diagnosis, Finding } from '../../api/types.ts'
import { Failure } from '../../component/failure.tsx'
import { formatSince, formatTime } from '../../component/format.ts'
import { MissingNodes } from '../../component/missing-nodes.tsx'
import { protocolLabel } from '../../component/protocol.ts'
import { linkTo } from '../route.ts'

interface FindingsProps {
  readonly api: AdminApi
  readonly clientId: string
  readonly topic: string
  readonly protocol: string | undefined
}

/** Long enough to observe devices that publish only occasionally. */
const LONG_SECONDS = 15

export function Findings({ api, clientId, topic, protocol }: FindingsProps) {
  const [request, setRequest] = useState({ seconds: 1, times: 0 })
  const [diagnosis, setDiagnosis] = useState<Diagnosis>()
  const [failure, setFailure] = useState<Error>()
  const [isBusy, setBusy] = useState(true)
  useEffect(() => {
    let isCancelled = false
    const diagnose = async (): Promise<void> => {
      setBusy(true)
      try {
        const found = await api.get<Diagnosis>(`/diagnosis${queryOf({ clientId, topic, protocol, seconds: request.seconds })}`)
        if (isCancelled) return
        setDiagnosis(found)
        setFailure(undefined)
      } catch (error) {
        if (!isCancelled) setFailure(error as Error)
      }
      if (!isCancelled) setBusy(false)
    }
    void diagnose()
    return () => {
      isCancelled = true
    }
  }, [clientId, topic, protocol, request])
  const listenFor = (seconds: number): void => setRequest(({ times }) => ({ seconds, times: times + 1 }))

  return (
    <section class="panel findings" aria-label="Findings" aria-busy={isBusy}>
      <h2>{isBusy ? `Listening for ${request.seconds === 1 ? 'a second' : `${request.seconds} seconds`} …` : headingOf(diagnosis)}</h2>
      <Failure of={failure} />
      <MissingNodes nodes={diagnosis?.meta.missingNodes} />
      <ul>
        {diagnosis?.data.map((finding) => (
          <FindingRow key={finding.code + finding.text} finding={finding} />
        ))}
      </ul>
      {diagnosis && <Related {...diagnosis.meta} clientId={clientId} topic={topic} />}
      <div class="choices">
        <button type="button" disabled={isBusy} onClick={() => listenFor(LONG_SECONDS)}>
          Listen for {LONG_SECONDS} seconds
        </button>
        <button type="button" disabled={isBusy} onClick={() => listenFor(1)}>
          Check again
        </button>
      </div>
    </section>
  )
}

function Related({ protocol = 'mqtt', clientId, topic }: Omit<FindingsProps, 'api'>) {
  const search = (section: string, text: string): string => linkTo([section], new URLSearchParams({ text }))
  const connections = /^\d+-\d+$/.test(clientId) ? linkTo(['connections', clientId]) : search('clients', clientId)
  return (
    <p class="muted">
      See also: <a href={protocol === 'mqtt' ? linkTo(['clients', clientId]) : connections}>the {protocolLabel(protocol)} client</a>,{' '}
      {protocol === 'amqp' ? (
        <a href={search('queues', topic)}>the queue</a>
      ) : (
        <a href={linkTo([protocol === 'kafka' ? 'kafka-topics' : 'topics', topic])}>the topic</a>
      )}
      {protocol === 'mqtt' && (
        <>
          , <a href={search('subscriptions', topic)}>other subscribers</a>
        </>
      )}
      .
    </p>
  )
}

function headingOf(diagnosis: Diagnosis | undefined): string {
  if (diagnosis === undefined) return 'No response'
  const causes = diagnosis.data.filter(({ kind }) => kind === 'cause').length
  if (causes === 0) return 'Nothing is blocking delivery'
  return causes === 1 ? '1 problem is blocking delivery' : `${causes} problems are blocking delivery`
}

const ICONS = { cause: ['bad', '✕', 'Cause'], hint: ['warn', '!', 'Hint'], good: ['good', '✓', 'Good'] } as const

function FindingRow({ finding: { kind, text, advice, since } }: { readonly finding: Finding }) {
  const [colour, sign, name] = ICONS[kind]
  return (
    <li class={kind === 'cause' ? 'cause' : undefined}>
      <span class={`sign ${colour}`} role="img" aria-label={name}>
        {sign}
      </span>
      <div>
        <p>
          {text}{' '}
          {since !== undefined && (
            <span class="muted" title={formatTime(since)}>
              {formatSince(since)} ago
            </span>
          )}
        </p>
        {advice !== undefined && <p class="advice">{advice}</p>}
      </div>
    </li>
  )
}

/** The delivery diagnosis form, with the client id fixed. */
export function ClientQuestion({ api, clientId, protocol }: Omit<FindingsProps, 'topic'>) {
  const [{ topic, run }, setQuestion] = useState({ topic: '', run: 0 })
  const submit = (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault()
    setQuestion({ topic: String(new FormData(event.currentTarget).get('topic')).trim(), run: run + 1 })
  }
  return (
    <>
      <form class="panel question" onSubmit={submit}>
        <label class="field">
          <span>Why does this client receive no messages on this {protocol === 'amqp' ? 'queue' : 'topic'}?</span>
          <input
            name="topic"
            placeholder={protocol === 'mqtt' ? 'plant/line1' : 'orders'}
            required
            autocapitalize="none"
            autocomplete="off"
            spellcheck={false}
          />
        </label>
        <button type="submit" class="main">
          Diagnose
        </button>
      </form>
      {topic !== '' && <Findings key={run} api={api} clientId={clientId} topic={topic} protocol={protocol} />}
    </>
  )
}
