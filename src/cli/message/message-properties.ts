// SPDX-License-Identifier: Apache-2.0
// Builds the MQTT 5 properties of a PUBLISH or a will message from the command-line options.
import type { ParsedArgs } from '../options.ts'
import type { MessageProperties } from './mqtt-client.ts'

export function messagePropertiesOf(args: ParsedArgs, packet: 'publish' | 'will'): MessageProperties {
  const text = (name: string): string | undefined => args.text(`${packet} ${name}`)
  const number = (name: string): number | undefined => args.number(`${packet} ${name}`)
  const format = text('payload-format-indicator')
  const expirySeconds = number('message-expiry-interval')
  const topicAlias = number('topic-alias')
  const [responseTopic, contentType, correlationData] = [text('response-topic'), text('content-type'), text('correlation-data')]
  return {
    userProperties: args.pairs(`${packet} user-property`),
    ...(format !== undefined && { isText: format === '1' || format === 'true' }),
    ...(expirySeconds !== undefined && { expirySeconds }),
    ...(topicAlias !== undefined && { topicAlias }),
    ...(responseTopic !== undefined && { responseTopic }),
    ...(contentType !== undefined && { contentType }),
    ...(correlationData !== undefined && { correlationData: Buffer.from(correlationData) }),
  }
}
