// Measures the bytes that a host receives after one file is added to a virtual environment of 3,000
// files that it already has, against `rsync -az` over ssh on the same line.

import { execFileSync } from 'node:child_process'
import { globSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { formatBytes } from '../../../protocol/base/units.ts'
import type { Site } from '../../e2e/site.ts'
import { assert, type Context } from '../../harness.ts'
import { randomBytes } from '../../seed.ts'
import { openLine, receivedBytes } from '../../wan/line.ts'
import { median, paired, type Figure } from '../results.ts'
import { command, openSites } from './sites.ts'
import { openSsh } from './ssh.ts'

const rounds = 3
const [packages, filesPerPackage] = [100, 30]

export async function figures(ctx: Context, program: string): Promise<Figure[]> {
  const [HOME, copy] = [ctx.tmp(), ctx.tmp()]
  const [venv, folder] = [join(HOME, 'venv'), join(HOME, 'work')]
  mkdirSync(folder)
  execFileSync('/usr/bin/python3', ['-m', 'venv', '--without-pip', venv])
  const library = globSync(`${venv}/lib/*/site-packages`)[0]!
  for (let at = 0; at < packages * filesPerPackage; at++) {
    const directory = join(library, `package${at % packages}`)
    mkdirSync(directory, { recursive: true })
    writeFileSync(join(directory, `m${at}.py`), `# ${randomBytes(5_000).toString('hex')}\n`)
  }
  const line = await openLine(ctx, { roundTripMs: 10, megabitsPerSecond: 1_000 })
  const ssh = await openSsh(ctx, line)
  const [home, host] = (await openSites(ctx, program, [
    { name: 'home.example', at: line.ends[0] },
    { name: 'host.example', at: line.ends[1] },
  ])) as [Site, Site]
  const received = async (work: () => Promise<void>): Promise<number> => {
    const before = receivedBytes(host.pid())
    await work()
    return receivedBytes(host.pid()) - before
  }
  let version = 0
  const addAndRun = async (): Promise<void> => {
    const module = `added${++version}`
    writeFileSync(join(library, `${module}.py`), `print(${version})\n`)
    writeFileSync(join(folder, 'job.sh'), `#!/bin/sh\n${venv}/bin/python -B -m ${module}\n`)
    const submit = ['submit', '--quiet', '--sites', host.name, '--walltime', '5m', 'job.sh']
    const job = (await command(home, folder, submit, { HOME })).trim()
    await command(home, folder, ['logs', '--follow', job])
    assert.equal(await command(home, folder, ['logs', job]), `${version}\n`)
  }
  const rsync = (): Promise<void> => ssh.sync(venv, copy)
  const firstBytes = await received(addAndRun)
  // Both sites are on one machine, so the job could also succeed with the original.
  assert.ok(firstBytes > 10 * 2 ** 20, 'the environment was not sent')
  await rsync()
  console.log(`changed-environment: the first job sent ${formatBytes(firstBytes)}`)
  const pairs = await paired(
    rounds,
    () => received(addAndRun),
    () => received(rsync),
  )
  const [ours, peer] = [median(pairs.map((one) => one.ours)), median(pairs.map((one) => one.peer))]
  return [
    {
      name: 'received for a job after one new file (goal: under 1 MiB)',
      ours: formatBytes(ours),
      peerName: 'rsync -az',
      peer: formatBytes(peer),
      ratio: (peer / ours).toFixed(2),
    },
  ]
}
