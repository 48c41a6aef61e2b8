// SPDX-License-Identifier: Apache-2.0
// Runs `ctl` commands against scripted responses.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { AdminRequest, HttpOutcome } from '#base/port/http'
import type { Shell } from '#cli'
import { parseConfigText } from '../../../roles/configuration/configuration.ts'
import { runAdminCommand } from '../../../src/cli/admin/admin-command.ts'
import { WaitingClock } from './fake-cluster.ts'

const NOW = '2026-01-31T10:00:00.000Z'

export function memoryFile(initial?: string): Shell['contexts'] {
  let content = initial
  return {
    read: async () => content,
    write: async (text) => {
      content = text
    },
  }
}

/** A fake shell that gives the responses in order. A number stands for a status without a body. */
export function shellOf(answers: readonly (object | number)[], parts: Partial<Shell> = {}) {
  const left = [...answers]
  const sent: AdminRequest[] = []
  const output = { out: '', err: '' }
  const shell: Shell = {
    environment: { ROBUSTMQ_URL: 'http://node:1', ROBUSTMQ_TOKEN: 'token' },
    clock: Object.assign(new WaitingClock(), { realtime: () => Date.parse(NOW) }),
    columns: undefined,
    out: (text) => {
      output.out += text
    },
    err: (text) => {
      output.err += text
    },
    saveBackup: async () => ({ kind: 'failed', reason: 'no disk' }),
    send: async (request): Promise<HttpOutcome> => {
      sent.push(request)
      const answer = left.shift() ?? 204
      if (typeof answer === 'number') return { kind: 'answered', status: answer, contentType: '', body: '' }
      const status = 'status' in answer ? Number(answer.status) : 200
      return { kind: 'answered', status, contentType: 'application/json', body: JSON.stringify(answer) }
    },
    readText: async (file) => `text of ${file}`,
    interrupted: () => new Promise(() => {}),
    readStream: async function* () {},
    sizeOf: async () => 0,
    writeStream: async (_file, chunks) => {
      for await (const chunk of chunks) output.out += chunk
    },
    parseToml,
    logins: memoryFile(),
    contexts: memoryFile(),
    promptSecret: async () => 'secret-1',
    configured: async () => ({ url: 'http://configured:1', password: 'drawn', problem: '' }),
    ...parts,
  }
  return { sent, output, run: (...words: string[]) => runAdminCommand(words, shell) }
}

export const bodyOf = (request: AdminRequest | undefined): unknown => JSON.parse(String(request?.body ?? null))

export const parseToml: Shell['parseToml'] = (name, text) => {
  const file = parseConfigText(name, text)
  if (typeof file === 'string') throw new PlatformError(ERROR_CODES.configInvalid, file)
  return file.table
}
