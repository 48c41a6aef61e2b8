// SPDX-License-Identifier: Apache-2.0
// A RabbitMQ server on loopback, with its own directory and ports. Its user is guest, with that password.
import { existsSync, readdirSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { freePort, type TestScope, temporaryDirectory } from '../server-process.ts'
import { launch, type UserServer } from '../sources/user-servers.ts'

/** One scheduler, and no busy-waiting, which would count as CPU time and starve the other processes. */
const ERLANG_FLAGS = '+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none -kernel inet_dist_use_interface {127,0,0,1}'

/** The `rabbitmq-server` on PATH that is conda-forge's 4.2, the reference for our AMQP behaviour. Debian's is older. */
export function findReferenceRabbitmq(): string | undefined {
  const isReference = (bin: string): boolean => {
    const plugins = join(bin, '../lib/rabbitmq/plugins')
    return existsSync(plugins) && readdirSync(plugins).some((name) => name.startsWith('rabbit-4.2.'))
  }
  const bin = process.env['PATH']?.split(delimiter).find(isReference)
  return bin === undefined ? undefined : join(bin, 'rabbitmq-server')
}

/** `settings` are lines of rabbitmq.conf. With the returned `env`, `rabbitmqctl` reaches this server. */
export async function launchRabbitmq(
  context: TestScope,
  program: string,
  settings: readonly string[] = [],
  plugins: readonly string[] = [],
): Promise<UserServer & { readonly env: Readonly<Record<string, string>> }> {
  const directory = temporaryDirectory(context)
  const [port, names, distribution] = [await freePort(), await freePort(), await freePort()]
  writeFileSync(`${directory}/rabbitmq.conf`, [...settings, ''].join('\n'))
  writeFileSync(`${directory}/plugins`, `[${plugins.join(',')}].\n`)
  const env = {
    // The Erlang that was installed with this RabbitMQ comes first.
    PATH: [dirname(program), process.env['PATH']].join(delimiter),
    HOME: directory,
    ERL_EPMD_PORT: String(names),
    ERL_EPMD_ADDRESS: '127.0.0.1',
    // The script becomes the server, instead of waiting for it.
    RUNNING_UNDER_SYSTEMD: 'yes',
    RABBITMQ_NODENAME: 'test@localhost',
    RABBITMQ_NODE_IP_ADDRESS: '127.0.0.1',
    RABBITMQ_NODE_PORT: String(port),
    RABBITMQ_DIST_PORT: String(distribution),
    RABBITMQ_MNESIA_BASE: directory,
    RABBITMQ_LOG_BASE: directory,
    RABBITMQ_CONFIG_FILE: `${directory}/rabbitmq.conf`,
    RABBITMQ_ENABLED_PLUGINS_FILE: `${directory}/plugins`,
    RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: ERLANG_FLAGS,
  }
  // Erlang would start a port mapper that outlives the test.
  await launch(context, directory, names, ['epmd', '-port', String(names), '-address', '127.0.0.1'], { env })
  return { ...(await launch(context, directory, port, [program], { env })), env }
}
