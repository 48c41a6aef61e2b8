// SPDX-License-Identifier: Apache-2.0
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { NodeDisk } from '#runtime'
import { FILE_SINK } from '../../../../src/connector/sink/file/file-sink.ts'
import { DIRECTORY_SINK } from '../../../../src/connector/sink/files/directory-sink.ts'
import { temporaryDirectory } from '../../server-process.ts'
import { destinationsOf, FORMATS } from './record-files.ts'
import { sinkContract } from './sink-contract.ts'

const NO_SERVER = { omitted: 'the sink writes to the local disk' }

for (const [type, format] of [
  [FILE_SINK, 'jsonl'],
  [DIRECTORY_SINK, 'jsonl'],
  [DIRECTORY_SINK, 'parquet'],
] as const)
  test(`the ${type.type} sink keeps the contract with ${format}`, async (context) => {
    const data = temporaryDirectory(context)
    const disk = await NodeDisk.open(data)
    const filesAt = (path: string): readonly string[] =>
      type === FILE_SINK
        ? [path]
        : readdirSync(path, { recursive: true, encoding: 'utf8' })
            .filter((name) => name.endsWith(format))
            .map((name) => join(path, name))
    await sinkContract(context, {
      type: { ...type, open: (settings, services) => type.open(settings, { ...services, disk }) },
      port: NO_SERVER,
      ...destinationsOf(({ name }) => ({
        settings: type === FILE_SINK ? { file: name } : { directory: name, format },
        read: async () =>
          (await Promise.all(filesAt(join(data, 'export', name)).map((file) => FORMATS[format].read(readFileSync(file))))).flat(),
      })),
      expected: FORMATS[format].expected,
      deduplicates: type !== FILE_SINK,
      shortTimeout: NO_SERVER,
      columns: { omitted: 'payloads are stored whole' },
      poison: NO_SERVER,
      throttled: NO_SERVER,
    })
  })
