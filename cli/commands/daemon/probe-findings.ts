// Formats what `gridnode admin probe` has found out for the jobs that leave this site.

import type { ProbeResponse } from '../../../protocol/api/health.ts'
import { formatBytes, mebibyte, plural } from '../../../protocol/base/units.ts'
import { gpuText } from '../../../protocol/rules/jobs/platform/hardware-names.ts'
import type { Addition, HomeFacts } from '../../../protocol/rules/jobs/platform/home-facts.ts'
import { translate, type NodeRequest } from '../../../protocol/scripts/node-facts.ts'
import { printable } from '../../base/output.ts'
import { wholeNode } from '../../submit/node-size.ts'

type Row = readonly [name: string, text: string]

export function findingsText({ facts, unexamined = [] }: ProbeResponse): string {
  if (!facts) return ''
  const added = facts.additions?.variables.map((one): Row => [one.name, additionText(one)])
  return [
    section('Added to each job, and provided at other sites as:', added ?? []),
    section('Names, and what other sites must have (platform.node_names):', nameRows(facts)),
    ...unexamined.map((text) => `\nNot examined: ${printable(text)}\n`),
  ].join('')
}

function section(title: string, rows: readonly Row[]): string {
  const width = Math.max(0, ...rows.map(([name]) => name.length))
  const lines = rows.map(([name, text]) => `  ${printable(`${name.padEnd(width)}  ${text}`)}\n`)
  return rows.length === 0 ? '' : `\n${title}\n${lines.join('')}`
}

function additionText({ kind, value }: Addition): string {
  return {
    scratch: 'an empty directory',
    task_cpus: 'the CPUs per task',
    node_cpus: "the job's CPUs on the node",
    constant: `${value}, unless the prolog computes it`,
    unknown: 'nothing; a job that uses it stays',
  }[kind]
}

function nameRows(facts: HomeFacts): Row[] {
  const { kinds, names } = facts
  const distinct = (all: readonly string[]) => [...new Set(all)].filter(Boolean).sort()
  const needs = (request: NodeRequest): string => {
    const found = translate(facts, { ...request, gpus: 1 })
    if (!found.ok) return 'no translation; a job that names it stays'
    const { cpu, gpus } = found.value
    const models = distinct(gpus.map(gpuText)).join(' or ')
    return [models && `GPU ${models}`, cpu.join(' ')].filter(Boolean).join('; ') || 'any node'
  }
  const features =
    kinds.length > 0 ? kinds.flatMap((one) => one.features) : names.map(([one]) => one)
  return [
    ...distinct(kinds.flatMap(({ queues }) => queues)).map((queue): Row => {
      const node = wholeNode(facts, { queue })
      const size =
        node && `${plural(node.cores, 'core')}, ${formatBytes(node.memoryMib * mebibyte)}`
      return [`partition ${queue}`, `${needs({ queue })}${size ? `; a whole node is ${size}` : ''}`]
    }),
    ...distinct(features).map((value): Row => [
      `feature ${value}`,
      needs({ nodeSelection: [{ kind: 'constraint', value }] }),
    ]),
    ...distinct(kinds.flatMap(({ gpus }) => gpus.map(({ type }) => type))).map((gpuModel): Row => [
      `gpu:${gpuModel}`,
      needs({ gpuModel }),
    ]),
  ]
}
