// SPDX-License-Identifier: Apache-2.0
// Line chart of evenly spaced samples, newest on the right. Hovering shows the values of a sample.
import type { TargetedPointerEvent } from 'preact'
import { useState } from 'preact/hooks'
import { formatDuration } from './format.ts'

interface Line {
  readonly name: string
  /** By default, the line's position. */
  readonly colour?: number | undefined
  /** Undefined leaves a gap. */
  readonly values: readonly (number | undefined)[]
}

const WIDTH = 600
const HEIGHT = 120
/** Minimum span of the time axis, in samples. */
const VALUES_MIN = 31

interface RateChartProps {
  readonly lines: readonly Line[]
  /** The sampling interval. */
  readonly intervalMs: number
  readonly format: (rate: number) => string
  /** Factor between unit prefixes: 1024 for bytes, so that axis labels are round. */
  readonly unitBase?: number
}

export function RateChart({ lines, intervalMs, format, unitBase = 1000 }: RateChartProps) {
  /** The hovered sample, counted back from the newest. */
  const [hovered, setHovered] = useState<number>()
  const steps = Math.max(VALUES_MIN, ...lines.map(({ values }) => values.length)) - 1
  const top = roundUp(
    Math.max(unitBase === 1000 ? 1 : unitBase, ...lines.flatMap(({ values }) => values.map((value) => value ?? 0))),
    unitBase,
  )
  const xOf = (back: number): number => WIDTH - (back * WIDTH) / steps
  const pointsOf = (run: Run): string =>
    run.map(({ back, value }) => `${xOf(back).toFixed(1)},${(HEIGHT - (value * HEIGHT) / top).toFixed(1)}`).join(' ')
  const areaOf = (run: Run): string => `${xOf(run[0]?.back ?? 0)},${HEIGHT} ${pointsOf(run)} ${xOf(run.at(-1)?.back ?? 0)},${HEIGHT}`
  const textOf = (value: number | undefined): string => (value === undefined ? '–' : format(value))
  const now = lines.map(({ name, values }) => `${name} ${textOf(values.at(-1))}`).join(', ')
  const hover = (event: TargetedPointerEvent<SVGSVGElement>): void => {
    const { left, width } = event.currentTarget.getBoundingClientRect()
    const back = Math.round(((left + width - event.clientX) / width) * steps)
    setHovered(Math.max(0, Math.min(back, (lines[0]?.values.length ?? 1) - 1)))
  }
  return (
    <figure class="chart">
      <div class="plot">
        <svg
          viewBox={`0 0 ${WIDTH} ${HEIGHT}`}
          preserveAspectRatio="none"
          role="img"
          aria-label={`Now: ${now}`}
          onPointerMove={hover}
          onPointerLeave={() => setHovered(undefined)}
        >
          {[0, 0.5, 1].map((share) => (
            <line key={share} class="grid" x1="0" x2={WIDTH} y1={HEIGHT * share} y2={HEIGHT * share} />
          ))}
          {lines.map(({ name, values, colour }, at) =>
            runsOf(values).map((run) => (
              <g key={`${name} ${run[0]?.back}`} class={`colour-${colour ?? at}`}>
                <polygon points={areaOf(run)} />
                <polyline points={pointsOf(run)} />
              </g>
            )),
          )}
          {hovered !== undefined && <line class="pointed" x1={xOf(hovered)} x2={xOf(hovered)} y1="0" y2={HEIGHT} />}
        </svg>
        <span class="top">{format(top)}</span>
        <span class="half">{format(top / 2)}</span>
      </div>
      <figcaption>
        <span>{formatDuration((steps * intervalMs) / 1000)} ago</span>
        <span class="legend">
          {lines.map(({ name, values, colour }, at) => (
            <span key={name} class={`colour-${colour ?? at}`}>
              {name} {hovered !== undefined && <b>{textOf(values.at(-1 - hovered))}</b>}
            </span>
          ))}
        </span>
        <span>{hovered === undefined || hovered === 0 ? 'now' : `${formatDuration((hovered * intervalMs) / 1000)} ago`}</span>
      </figcaption>
    </figure>
  )
}

/** Consecutive samples, each with its distance from the newest. */
type Run = { readonly back: number; readonly value: number }[]

/** Splits a line at its gaps. A run repeats its first sample, so that a single one is drawn as a dot. */
function runsOf(values: Line['values']): readonly Run[] {
  const runs: Run[] = []
  for (const [at, value] of values.entries()) {
    if (value === undefined) continue
    const sample = { back: values.length - 1 - at, value }
    if (values[at - 1] === undefined) runs.push([sample])
    runs.at(-1)?.push(sample)
  }
  return runs
}

/** Rounds up to 1, 2 or 5 times a power of ten within the unit, which keeps the axis stable under small changes. */
function roundUp(value: number, unitBase: number): number {
  const unit = unitBase ** Math.floor(Math.log(value) / Math.log(unitBase))
  const power = 10 ** Math.floor(Math.log10(value / unit))
  return unit * power * ([1, 2, 5, 10].find((step) => step * power * unit >= value) ?? 10)
}
