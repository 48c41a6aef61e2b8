// SPDX-License-Identifier: Apache-2.0
// Baselines in plain Node.js, without a broker's bookkeeping. INPUT has one JSON payload per line.
//
//   node bare-program.js serve PORT | compute INPUT OUTPUT | parquet INPUT OUTPUT | webhook INPUT PORT
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { createServer, request } from 'node:http'
import { json } from 'node:stream/consumers'

const [task, source = '', target = ''] = process.argv.slice(2)
const payloads = (): string[] => readFileSync(source, 'utf8').split('\n').filter(Boolean)

if (task === 'serve') {
  const log = await open('requests', 'a')
  createServer((incoming, response) => {
    void json(incoming)
      .then((body) => log.write(JSON.stringify(body)))
      .then(() => log.datasync())
      .then(() => response.end())
  }).listen(Number(source), '127.0.0.1')
} else if (task === 'compute') {
  const records = payloads().map((text, offset) => {
    const payload = JSON.parse(text) as { readonly celsius: number }
    return `${JSON.stringify({ offset, topic: `hall/${offset % 100}`, time: new Date(), payload, kelvin: payload.celsius + 273.15 })}\n`
  })
  writeFileSync(target, records.join(''), { flush: true })
} else if (task === 'parquet') {
  const { parquetWriteBuffer } = await import('hyparquet-writer')
  const texts = payloads()
  const columnData = [
    { name: 'id', type: 'STRING', data: texts.map((_, offset) => `0-${offset}`) },
    { name: 'topic', type: 'STRING', data: texts.map((_, offset) => `hall/${offset % 100}`) },
    { name: 'time', type: 'TIMESTAMP', data: Array(texts.length).fill(new Date()) },
    { name: 'qos', type: 'INT32', data: Array(texts.length).fill(1) },
    { name: 'retain', type: 'BOOLEAN', data: Array(texts.length).fill(false) },
    { name: 'payload', type: 'STRING', data: texts },
  ]
  writeFileSync(target, new Uint8Array(parquetWriteBuffer({ columnData })), { flush: true })
} else {
  const queue = payloads().values()
  const sender = async (): Promise<void> => {
    for (const body of queue) {
      const [response] = await once(request(`http://127.0.0.1:${target}`, { method: 'POST' }).end(body), 'response')
      await once(response.resume(), 'end')
    }
  }
  await Promise.all(Array.from({ length: 8 }, sender))
}
