// SPDX-License-Identifier: Apache-2.0
// Servers for sink tests. Each runs as a child process with its own directory and port.
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { AwsV4Signer } from 'aws4fetch'
import { launchRabbitmq } from '../amqp/rabbitmq-server.ts'
import { until } from '../eventually.ts'
import { freePort, temporaryDirectory } from '../server-process.ts'
import { find, launch, type UserServer } from '../sources/user-servers.ts'

/** The login is guest/guest. */
export async function startRabbitmq(context: TestContext, settings: readonly string[] = []): Promise<UserServer | undefined> {
  const program = find(context, 'rabbitmq-server', '/usr/lib/rabbitmq/bin/rabbitmq-server')
  return program === undefined ? undefined : await launchRabbitmq(context, program, settings)
}

/** Uses conda-forge's MongoDB from PATH. It needs no login until a user exists. */
export async function startMongodb(context: TestContext, options: readonly string[] = []): Promise<UserServer | undefined> {
  const program = findOnPath(context, 'mongod', 'mongodb')
  if (program === undefined) return undefined
  const [directory, port] = [temporaryDirectory(context), await freePort()]
  const all = ['--dbpath', directory, '--port', String(port), '--bind_ip', '127.0.0.1', '--nounixsocket', '--wiredTigerCacheSizeGB', '0.25']
  return await launch(context, directory, port, [program, ...all, ...options])
}

/** Skips the test and returns undefined if the program is missing. */
export function findOnPath(context: TestContext, program: string, condaPackage: string): string | undefined {
  const places = (process.env['PATH'] ?? '').split(':').map((directory) => join(directory, program))
  const found = places.find(existsSync)
  if (found === undefined) context.skip(`there is no ${program} on PATH; conda-forge has it in ${condaPackage}`)
  return found
}

/**
 * An S3 server that checks signatures. From conda-forge, as above. `writer` may access the bucket 'plant', `admin` every bucket; the secret
 * of both is 'secret'.
 */
export async function startSeaweedfs(context: TestContext, volumeMiB = 16): Promise<UserServer | undefined> {
  const program = findOnPath(context, 'weed', 'seaweedfs')
  if (program === undefined) return undefined
  const directory = temporaryDirectory(context)
  const identity = (name: string, actions: readonly string[]) => ({
    name,
    credentials: [{ accessKey: name, secretKey: 'secret' }],
    actions,
  })
  const identities = [identity('admin', ['Admin']), identity('writer', ['Write:plant'])]
  writeFileSync(join(directory, 's3.json'), JSON.stringify({ identities }))
  const port = await freePort()
  const ports = [`-s3.port=${port}`, `-s3.port.grpc=${await freePort()}`, '-s3.port.iceberg=0']
  // Without these options, SeaweedFS listens on fixed ports and on ports 10,000 higher.
  for (const part of ['master', 'volume', 'filer'])
    ports.push(`-${part}.port=${await freePort()}`, `-${part}.port.grpc=${await freePort()}`)
  const options = [
    `-dir=${directory}`,
    '-ip=127.0.0.1',
    '-ip.bind=127.0.0.1',
    '-s3',
    '-s3.iam=false',
    `-s3.config=${directory}/s3.json`,
    `-s3.localSocket=${directory}/s3`,
    `-filer.localSocket=${directory}/filer`,
    '-master.telemetry=false',
    '-master.telemetry.url=',
    `-master.volumeSizeLimitMB=${volumeMiB}`,
    '-volume.max=50',
  ]
  return await launch(context, directory, port, [program, 'server', ...options, ...ports])
}

/** From conda-forge, as above. It has the bucket 'plant', and the key 'admin' with the secret 'long-secret'. */
export async function startMinio(context: TestContext): Promise<UserServer | undefined> {
  const program = findOnPath(context, 'minio', 'minio-server')
  if (program === undefined) return undefined
  const [directory, port] = [temporaryDirectory(context), await freePort()]
  mkdirSync(join(directory, 'data/plant'), { recursive: true })
  const env = {
    HOME: directory,
    MINIO_ROOT_USER: 'admin',
    MINIO_ROOT_PASSWORD: 'long-secret',
    MINIO_KMS_SECRET_KEY: `test-key:${Buffer.alloc(32, 1).toString('base64')}`,
    MINIO_UPDATE: 'off',
    MINIO_BROWSER: 'off',
  }
  const server = await launch(context, directory, port, [program, 'server', '--quiet', '--address', `127.0.0.1:${port}`, 'data'], { env })
  await until(async () => (await fetch(`http://127.0.0.1:${port}/minio/health/cluster`)).ok)
  return server
}

/** Sends a request as `admin`, signed by an independent implementation. */
export async function askS3({ port }: UserServer, method: string, path: string): Promise<Response> {
  const url = `http://127.0.0.1:${port}${path}`
  const { headers } = await new AwsV4Signer({ method, url, service: 's3', accessKeyId: 'admin', secretAccessKey: 'secret' }).sign()
  return await fetch(url, { method, headers })
}

/** Retries until the server is ready to create the bucket. */
export async function createBucket(server: UserServer, name: string): Promise<void> {
  await until(async () => (await askS3(server, 'PUT', `/${name}`)).ok)
}
