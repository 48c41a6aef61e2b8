// SPDX-License-Identifier: Apache-2.0
// Live trace of packets, filtered by client id, address, topic or protocol.
import type { TargetedSubmitEvent } from 'preact'
import { useState } from 'preact/hooks'
import { queryOf } from '../../api/admin-api.ts'
import type { Payload, TracedPacket } from '../../api/types.ts'
import { useEventStream } from '../../api/use-event-stream.ts'
import { SelectField, textIn } from '../../component/dialog-form.tsx'
import { formatClock } from '../../component/format.ts'
import { PayloadLine } from '../../component/payload.tsx'
import { PROTOCOLS, protocolLabel } from '../../component/protocol.ts'
import { Title } from '../../component/title.tsx'
import { hasRole, type PageProps } from '../page.ts'
import { useSubmission } from '../route.ts'
import { Stream } from './stream.tsx'

export function TracePage({ api, role, route }: PageProps) {
  const { query } = route
  const { run, submit } = useSubmission(route)
  const filter = {
    clientId: query.get('clientId') ?? undefined,
    address: query.get('address') ?? undefined,
    topic: query.get('topic') ?? undefined,
    protocol: query.get('protocol') ?? undefined,
  }
  const hasFilter = Object.values(filter).some((value) => value !== undefined)
  const start = (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault()
    const fields = new FormData(event.currentTarget)
    const given = Object.keys(filter).flatMap((name) => {
      const text = textIn(fields, name)
      return text === undefined ? [] : [[name, text]]
    })
    submit(new URLSearchParams(given))
  }
  if (!hasRole(role, 'operator')) return <p class="empty">Tracing requires the operator role.</p>
  return (
    <>
      <Title text="Trace" note="Shows live packets for 5 minutes. Credentials and will messages are omitted" />
      <form key={String(query)} class="panel question" onSubmit={start}>
        <TraceField name="clientId" label="Client id" value={filter.clientId} />
        <TraceField name="address" label="Address" value={filter.address} />
        <TraceField name="topic" label="Topic, queue or exchange" value={filter.topic} />
        <SelectField name="protocol" label="Protocol" options={[['', 'All'], ...PROTOCOLS]} value={filter.protocol ?? ''} />
        <button type="submit" class="main">
          Trace
        </button>
      </form>
      {hasFilter && <Packets key={`packets ${run}`} api={api} path={`/trace${queryOf(filter)}`} />}
    </>
  )
}

function Packets({ api, path }: Pick<PageProps, 'api'> & { readonly path: string }) {
  const [isPaused, setPaused] = useState(false)
  return (
    <Stream
      stream={useEventStream<TracedPacket>(api, path, false)}
      isPaused={isPaused}
      onPause={() => setPaused(!isPaused)}
      empty="No packets yet. A connected client appears with its next packet."
      show={(packet) => <Packet packet={packet} />}
    />
  )
}

const TraceField = ({ name, label, value }: { readonly name: string; readonly label: string; readonly value: string | undefined }) => (
  <label class="field">
    <span>{label}</span>
    <input name={name} defaultValue={value} placeholder="any" autocapitalize="none" autocomplete="off" spellcheck={false} />
  </label>
)

function Packet({ packet }: { readonly packet: TracedPacket }) {
  const { time, lost, silentNode, direction, clientId, topic, filters, qos, packetId, payload } = packet
  const codes = packet.reasonCodes ?? (packet.reasonCode === undefined ? [] : [packet.reasonCode])
  return (
    <>
      <time class="muted">{formatClock(time)}</time>
      {lost !== undefined ? (
        <span class="warn">{lost} packets omitted: the trace could not keep up</span>
      ) : silentNode !== undefined ? (
        <span class="bad">node {silentNode} is unreachable</span>
      ) : (
        <>
          <span>
            <span class={direction} role="img" aria-label={direction === 'in' ? 'from the client' : 'to the client'}>
              {direction === 'in' ? '→' : '←'}
            </span>{' '}
            {packet.packet}
          </span>
          <span class="client" title={clientId}>
            <span class="muted">{protocolLabel(packet.protocol ?? 'mqtt')}</span> {clientId || packet.address}
          </span>
          <span class="rest">
            {(topic ?? filters) !== undefined && <code>{topic ?? filters?.join(', ')}</code>}{' '}
            <span class="muted">
              {[
                qos !== undefined && `QoS ${qos}`,
                packetId !== undefined && `id ${packetId}`,
                packet.detail ?? false,
                packet.duplicate === true && 'duplicate',
                packet.retain === true && 'retained',
                ...codes.map((code) => `code 0x${code.toString(16).padStart(2, '0')}`),
              ]
                .filter((part) => part !== false)
                .join(', ')}
            </span>{' '}
            {payload !== undefined && <PayloadLine of={packet as Payload} />}
          </span>
        </>
      )}
    </>
  )
}
