// SPDX-License-Identifier: Apache-2.0
// The no-op probe used in production.
import type { Probe } from '#base/port/probe'

export class NoProbe implements Probe {
  reached(_name: string): void {}

  fault(_name: string): boolean {
    return false
  }
}
