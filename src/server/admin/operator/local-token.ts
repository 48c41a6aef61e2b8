// SPDX-License-Identifier: Apache-2.0
// The credential for administration on a node's own machine. Whoever can read the data directory already has all data, so the node keeps a random
// token there and accepts it as the operator admin. The token is valid on this node only, until the process ends, and needs no quorum.

import type { Component } from '#base/component'
import type { Ports } from '#base/port/ports'
import { replaceFile } from '#base/replace-file'
import { ADMIN_TOKEN_FILE } from '#contract/http/admin-files'

const TOKEN_BYTES = 32

type TokenPorts = Pick<Ports, 'disk' | 'random' | 'hashing'>

export class LocalToken implements Component {
  readonly name = 'admin-token'
  readonly #ports: TokenPorts
  readonly #token: Buffer

  constructor(ports: TokenPorts) {
    this.#ports = ports
    this.#token = Buffer.from(ports.random.bytes(TOKEN_BYTES).toString('base64url'))
  }

  start(): Promise<void> {
    return replaceFile(this.#ports.disk, ADMIN_TOKEN_FILE, Buffer.from(`${this.#token}\n`))
  }

  async stop(): Promise<void> {}

  matches(token: string): boolean {
    const given = Buffer.from(token)
    return given.length === this.#token.length && this.#ports.hashing.isEqual(given, this.#token)
  }
}
