// SPDX-License-Identifier: Apache-2.0
// The controls that save one payload, or the messages of a topic or queue, as a file. A file is saved whole or not at all.
import { useEffect, useRef, useState } from 'preact/hooks'
import { type AdminApi, saveFile } from '../../api/admin-api.ts'
import { DOWNLOAD_BYTES_MAX, type ExportSource, exportCommand, exportMessages, type Progress } from '../../api/message-export.ts'
import { DialogForm, Field, textIn } from '../../component/dialog-form.tsx'
import { Failure } from '../../component/failure.tsx'
import { formatBytes, formatCount } from '../../component/format.ts'
import type { ActionRunner } from '../../component/use-action-runner.ts'

const FILE_NAME_MAX = 100

/** Clients choose the names of topics and queues, so a name contributes neither a path nor an extension. */
const fileName = (name: string, extension: string): string =>
  `${
    name
      .replace(/[^\p{L}\p{N}_]+/gu, '-')
      .slice(0, FILE_NAME_MAX)
      .replace(/^-|-$/g, '') || 'messages'
  }.${extension}`

/** Aborts when the component is removed. */
function useAbortSignal(): AbortSignal {
  const [controller] = useState(() => new AbortController())
  useEffect(() => () => controller.abort(), [])
  return controller.signal
}

interface PayloadDownloadProps {
  readonly name: string
  readonly load: (signal: AbortSignal) => Promise<Uint8Array<ArrayBuffer>>
}

export function PayloadDownload({ name, load }: PayloadDownloadProps) {
  const signal = useAbortSignal()
  const [isBusy, setBusy] = useState(false)
  const [failure, setFailure] = useState<Error>()
  const download = async (): Promise<void> => {
    setBusy(true)
    setFailure(undefined)
    try {
      saveFile(fileName(name, 'bin'), new Blob([await load(signal)], { type: 'application/octet-stream' }))
    } catch (problem) {
      setFailure(problem as Error)
    }
    setBusy(false)
  }
  return (
    <div class="download">
      <button type="button" disabled={isBusy} onClick={() => void download()}>
        {isBusy ? 'Reading …' : 'Download payload'}
      </button>
      <Failure of={failure} />
    </div>
  )
}

interface MessagesDownloadProps {
  readonly api: AdminApi
  readonly actions: ActionRunner
  readonly of: ExportSource
}

export function MessagesDownload({ api, actions, of }: MessagesDownloadProps) {
  const running = useRef<AbortController>(undefined)
  const [progress, setProgress] = useState<Progress>()
  const cancel = (): void => running.current?.abort()
  useEffect(() => cancel, [])
  const download = async (fields: FormData): Promise<string> => {
    const source = 'queue' in of ? of : { ...of, from: textIn(fields, 'from'), to: textIn(fields, 'to') }
    running.current = new AbortController()
    const outcome = await exportMessages(api, source, running.current.signal, setProgress)
      .catch(({ message }: Error) => Promise.reject(new Error(`Nothing was saved. ${message}`)))
      .finally(() => setProgress(undefined))
    if (outcome === 'too-large')
      throw new Error(
        `Nothing was saved: the messages exceed ${formatBytes(DOWNLOAD_BYTES_MAX)}, the limit in a browser. Run:\n${exportCommand(source, api.tenant)}`,
      )
    if (outcome.count === 0) throw new Error('There are no messages to download.')
    const name = fileName('queue' in of ? of.queue : of.topic, 'ndjson')
    saveFile(name, outcome.content)
    return `${formatCount(outcome.count)} ${outcome.count === 1 ? 'message was' : 'messages were'} downloaded as ${name}.`
  }
  return (
    <DialogForm
      text="Download messages"
      submitLabel="Download"
      onSend={(fields) => actions.send(download(fields), String)}
      onClose={cancel}
    >
      <p>
        Saves whole messages as NDJSON, which <code>robustmq ctl messages import</code> reads. None is consumed.
      </p>
      {'topic' in of && (
        <>
          <Field name="from" label="From (UTC)" placeholder="the earliest" note="Such as now-1h or 2026-01-31T09:30:00Z" />
          <Field name="to" label="To (UTC)" placeholder="the latest" />
        </>
      )}
      {progress && (
        <p class="muted" role="status">
          Read {formatCount(progress.count)} messages, {formatBytes(progress.bytes)} …
        </p>
      )}
    </DialogForm>
  )
}
