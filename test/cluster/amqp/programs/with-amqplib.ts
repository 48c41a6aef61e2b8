// SPDX-License-Identifier: Apache-2.0
// A publisher and consumer with amqplib's defaults. See client-program.ts for its arguments and output.
import { connect } from 'amqplib'

const [url = '', run] = process.argv.slice(2)
const channel = await (await connect(url)).createConfirmChannel()
await channel.assertQueue('amqplib')
await channel.consume('amqplib', (message) => {
  if (message === null) throw new Error('the consumer was cancelled')
  console.log(`received ${message.content}`)
  channel.ack(message)
})
let count = 0
setInterval(() => {
  const body = `${run}-${count++}`
  channel.publish('amqplib', '', Buffer.from(body), {}, (error) => console.log(`${error ? 'nacked' : 'confirmed'} ${body}`))
}, 10)
