// SPDX-License-Identifier: Apache-2.0
// Runs `robustmq pub` and `robustmq sub`.

import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { helpTable, optionRows, type ParsedArgs } from '../options.ts'
import { printable } from '../text/terminal-text.ts'
import { addressOf, connectionOf } from './connection.ts'
import { optionsOf, parseClientArgs } from './message-options.ts'
import { debugPrinter, FORMAT_HELP } from './message-text.ts'
import type { MessageShell } from './mqtt-client.ts'
import { messageOf, payloadsOf, publishAll } from './publish.ts'
import { MessagePrinter, type StopReason, subscriptionsOf } from './subscribe.ts'

/** `words` are the arguments after the command. Returns the exit code. */
export async function runMessageCommand(command: 'pub' | 'sub', words: readonly string[], shell: MessageShell): Promise<0 | 1 | 2> {
  try {
    const args = parseClientArgs(words, optionsOf(command))
    if (args !== 'help') return await run(command, args, shell)
    await shell.out(helpText(command))
    return 0
  } catch (error) {
    return reportFailure(command, error, shell)
  }
}

async function run(command: 'pub' | 'sub', args: ParsedArgs, terminal: MessageShell): Promise<0 | 1 | 2> {
  const shell = args.has('quiet') ? { ...terminal, err: () => undefined } : terminal
  try {
    return await (command === 'pub' ? publish(args, shell) : subscribe(args, shell))
  } catch (error) {
    return reportFailure(command, error, isPlatformError(error, ERROR_CODES.configInvalid) ? terminal : shell)
  }
}

/** Prints a `PlatformError` and returns the exit code for it. Rethrows any other error. */
export function reportFailure(command: string, error: unknown, shell: Pick<MessageShell, 'err'>): 1 | 2 {
  if (!isPlatformError(error)) throw error
  const isUsage = error.code === ERROR_CODES.configInvalid
  shell.err(`robustmq: ${printable(error.message)}\n${isUsage ? `See robustmq ${command} --help\n` : ''}`)
  return isUsage ? 2 : 1
}

async function publish(args: ParsedArgs, shell: MessageShell): Promise<0> {
  const address = addressOf(args)
  const message = messageOf(args, address)
  const payloads = await payloadsOf(args, shell)
  const client = await shell.openMqtt(await connectionOf(args, address, shell, false), {
    received: async () => true,
    lost: () => undefined,
    ended: () => undefined,
    debug: debugPrinter(args, shell),
  })
  try {
    await publishAll(client, message, payloads)
  } finally {
    await client.close()
  }
  return 0
}

async function subscribe(args: ParsedArgs, shell: MessageShell): Promise<0 | 1> {
  const address = addressOf(args)
  const subscriptions = subscriptionsOf(args, address)
  const reader = new MessagePrinter(args, shell)
  // Pending removals would outlast -W while the broker is down, so a lost connection ends the command.
  const client = await shell.openMqtt(await connectionOf(args, address, shell, reader.remover === undefined), reader)
  reader.remover?.attach(client)
  let ending: StopReason = 'enough'
  try {
    for (const filter of args.texts('unsubscribe')) await client.unsubscribe(filter)
    for (const subscription of subscriptions) await client.subscribe(subscription)
    reader.restartIdleTimer()
    if (!args.has('subscribeOnly')) ending = await reader.finished
    await reader.remover?.flush()
  } finally {
    await client.close()
  }
  if (typeof ending === 'object') {
    shell.err(`robustmq: ${printable(ending.problem)}\n`)
    return 1
  }
  const wanted = args.number('count')
  if (ending !== 'late' || wanted === undefined) return 0
  shell.err(`robustmq: ${reader.count} of ${wanted} messages arrived within ${args.number('wait')} s\n`)
  return 1
}

function helpText(command: 'pub' | 'sub'): string {
  const options = helpTable(optionRows(optionsOf(command)))
  const [usage, about] =
    command === 'pub'
      ? ['-t TOPIC -m TEXT', 'Publishes messages to any MQTT broker.']
      : ['-t FILTER', 'Subscribes to any MQTT broker and prints the messages. Terminal control characters are escaped.']
  return `Usage: robustmq ${command} ${usage} [OPTION]...\n\n${about}\n\n${options}
-D COMMAND PROPERTY VALUE sets a property as in mosquitto_${command}: -D ${command === 'pub' ? 'publish content-type text/plain' : 'connect session-expiry-interval 60'}
${command === 'sub' ? FORMAT_HELP : ''}Exit codes: 0 success, 1 failure, 2 invalid usage.
`
}
