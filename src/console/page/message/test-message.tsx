// SPDX-License-Identifier: Apache-2.0
// The dialogs that send a test message to an exchange, a queue or a Kafka partition.
import type { ComponentChildren } from 'preact'
import { type AdminApi, segmentOf } from '../../api/admin-api.ts'
import type { AmqpPublished, KafkaProduced, KafkaTopic } from '../../api/types.ts'
import { DialogForm, Field, SelectField, TextAreaField, textIn } from '../../component/dialog-form.tsx'
import type { ActionRunner } from '../../component/use-action-runner.ts'
import type { Schema } from '../../docs/open-api.ts'
import { parseTable } from '../../resource/field-text.ts'
import { apiPath, type Resource } from '../amqp/vhost.tsx'

const headersIn = (fields: FormData, values: Schema): object => parseTable(String(fields.get('headers')), values)

const ENCODINGS = [
  ['text', 'Text'],
  ['hex', 'Hex'],
  ['base64', 'Base64'],
] as const

interface SenderProps {
  readonly api: AdminApi
  readonly actions: ActionRunner
}

export function AmqpTestMessage({
  api,
  actions,
  section,
  to,
}: SenderProps & { readonly section: 'queues' | 'exchanges'; readonly to: Resource }) {
  const send = async (fields: FormData, content: object): Promise<void> => {
    const body = {
      ...content,
      routingKey: fields.get('routingKey') ?? undefined,
      contentType: textIn(fields, 'contentType'),
      headers: headersIn(fields, {}),
    }
    const sent = api.apply<AmqpPublished>('POST', apiPath(section, to, '/messages'), body)
    // The dialog stays open, so that another routing key can be tried.
    if (!(await sent).routed) throw new Error('No binding matches, so the message was dropped.')
    await actions.send(
      sent,
      ({ queues }) => `The message was ${queues.length === 0 ? 'accepted, but is in no queue' : `stored in ${queues.join(', ')}`}.`,
    )
  }
  return (
    <MessageDialog onSend={send}>
      {section === 'exchanges' && <Field name="routingKey" label="Routing key" />}
      <Field name="contentType" label="Content type" placeholder="none" />
    </MessageDialog>
  )
}

export function KafkaTestMessage({ api, actions, topic, text }: SenderProps & { readonly topic: KafkaTopic; readonly text?: string }) {
  const send = (fields: FormData, content: object): Promise<void> => {
    const body = {
      ...content,
      partition: Number(fields.get('partition')),
      key: fields.get('key') || undefined,
      headers: Object.entries(headersIn(fields, { type: 'string' })),
    }
    const sent = api.apply<KafkaProduced>('POST', `/kafka/topics/${segmentOf(topic.name)}/messages`, body)
    return actions.send(sent, ({ partition, offset, deadLetter }) =>
      deadLetter === undefined
        ? `The record was stored in partition ${partition} at offset ${offset}.`
        : `The record became a dead letter: ${deadLetter}`,
    )
  }
  return (
    <MessageDialog text={text} onSend={send}>
      <Field name="partition" label="Partition" type="number" value="0" note={`0 to ${topic.partitions - 1}`} isRequired />
      <Field name="key" label="Key" placeholder="none" />
    </MessageDialog>
  )
}

interface MessageDialogProps {
  readonly text?: string | undefined
  readonly onSend: (fields: FormData, content: object) => Promise<void>
  readonly children: ComponentChildren
}

const MessageDialog = ({ text = 'Send test message', onSend, children }: MessageDialogProps) => (
  <DialogForm
    text={text}
    submitLabel="Send"
    onSend={(fields) => onSend(fields, { payload: fields.get('payload'), payloadEncoding: fields.get('encoding') })}
  >
    {children}
    <TextAreaField name="headers" label="Headers" rows={2} note="One name=value per line" />
    <TextAreaField name="payload" label="Payload" rows={4} note="Consumers receive it like any other message" />
    <SelectField name="encoding" label="Encoding" options={ENCODINGS} />
  </DialogForm>
)
