// Compares the parsing of PBS Pro scripts with the qsub of an existing OpenPBS installation:
//
//   node_modules/.bin/node test/real/pbs-reading.ts [SCRIPT...]
//
// Prints the differences. Jobs are submitted on hold, inspected and deleted. The findings are
// recorded in test/protocol/scripts/pbs-lsf.test.ts.

import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import {
  parseBytes,
  parseIndexes,
  parsePbsJson,
  parseSeconds,
  resourceAt,
  textAt,
} from '../../node/scheduler/pbs/output.ts'
import { formatRanges, rangesOf } from '../../protocol/base/ranges.ts'
import { formatDirectiveError, readDirectives } from '../../protocol/scripts/directives.ts'
import { sizeOf } from '../../protocol/scripts/job-document.ts'

/** Each field as a string. A rejected script has only `refused`, with the message. */
type Meant = Readonly<Record<string, string | number | boolean>>

function meantHere(script: string): Meant {
  const read = readDirectives(`#GRID --require true\n${script}`, { dialect: 'pbs' })
  if (!read.ok) return { refused: formatDirectiveError(read.refusal.faults[0]!) }
  const { options } = read.value
  const { cores, memory_mib, chunks } = sizeOf(options)
  const saysMemory =
    options.memoryMib !== undefined ||
    options.memoryMibPerCore !== undefined ||
    options.chunks?.some((chunk) => chunk.memoryMib > 0)
  return {
    name: options.name ?? 'job.sh',
    cores,
    nodes: chunks?.reduce((sum, chunk) => sum + chunk.nodes, 0) ?? 1,
    memoryMib: saysMemory ? memory_mib : 0,
    seconds: options.walltimeSeconds ?? 0,
    tasks: options.array ? formatRanges(options.array.tasks) : '',
    atOnce: options.array?.atOnce ?? 0,
    account: options.project ?? '',
    joined: options.joinStreams ?? false,
    rerun: options.rerun ?? true,
    priority: options.priority ?? 1_024,
    gpus: options.gpus ?? chunks?.reduce((sum, chunk) => sum + chunk.nodes * chunk.gpus, 0) ?? 0,
  }
}

function meantThere(path: string): Meant {
  let id: string
  try {
    id = execFileSync('qsub', ['-h', '-q', 'workq', path], {
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'pipe'],
      timeout: 300_000,
    }).trim()
  } catch (error) {
    return { refused: String((error as { stderr?: string }).stderr ?? error).trim() }
  }
  // Uses -x, because a job that depends on an unknown job ends immediately.
  const shown = execFileSync('qstat', ['-x', '-f', '-F', 'json', id], { encoding: 'utf8' })
  execFileSync('qdel', ['-x', id])
  const attributes = parsePbsJson(shown, 'Jobs')?.[0]?.attributes ?? new Map<string, string>()
  const of = (name: string): string => textAt(attributes, name) ?? ''
  const asked = (name: string): string => resourceAt(attributes, 'Resource_List', name) ?? '0'
  const submitted = parseIndexes(of('array_indices_submitted').replace(/%.*/, '')) ?? []
  return {
    name: of('Job_Name'),
    cores: Number(asked('ncpus')),
    nodes: Number(asked('nodect')) || 1,
    memoryMib: Math.ceil((parseBytes(asked('mem')) ?? 0) / 2 ** 20),
    seconds: parseSeconds(asked('walltime')) ?? 0,
    tasks: formatRanges(rangesOf(submitted)),
    atOnce: Number(of('max_run_subjobs')),
    account: of('Account_Name') || of('project').replace('_pbs_project_default', ''),
    joined: of('Join_Path') !== 'n',
    rerun: of('Rerunable') === 'True',
    priority: Number(of('Priority')) + 1_024,
    gpus: Number(asked('ngpus')),
  }
}

const directory = mkdtempSync(join(tmpdir(), 'gridnode-reading-'))
const path = join(directory, 'job.sh')
process.on('exit', () => rmSync(directory, { recursive: true, force: true }))
process.chdir(directory)
let [same, refused] = [0, 0]
for (const file of process.argv.slice(2)) {
  const script = readFileSync(file, 'utf8')
  writeFileSync(path, script)
  const [here, there] = [meantHere(script), meantThere(path)]
  const differences = Object.keys({ ...here, ...there }).filter(
    (name) => here[name] !== there[name],
  )
  if ('refused' in here && 'refused' in there) refused++
  else if (differences.length === 0) same++
  else {
    console.log(file)
    const shown = 'refused' in here || 'refused' in there ? ['refused'] : differences
    for (const name of shown) console.log(`  ${name}: here ${here[name]}, there ${there[name]}`)
  }
}
console.log(`${same} mean the same to both, ${refused} are refused by both`)
