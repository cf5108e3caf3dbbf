// Measures jobs that take a module of 3 GB and 50,000 files to another site of the campus. A start is
// the time from the submit command to the first line of the script.
//
//   GRIDNODE_BENCH_FILES   a smaller number of files, of the same mean size

import { execFileSync } from 'node:child_process'
import { createCipheriv } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { loadavg } from 'node:os'
import { formatBytes } from '../../../protocol/base/units.ts'
import { openCampus } from '../../campus/campus.ts'
import { assert, type Context } from '../../harness.ts'
import { timeFigure, type Figure } from '../results.ts'

const files = Number(process.env['GRIDNODE_BENCH_FILES'] ?? 50_000)
const rounds = 3
const prefix = '/opt/software/large/1.0'

export async function figures(ctx: Context): Promise<Figure[]> {
  // The jobs are too large for their home.
  const set = {
    'scheduler.cores': '1',
    'data.export_software': '["/opt/software"]',
    'data.licensed_modules': '["vasp"]',
  }
  const campus = await openCampus(ctx, { sites: { embedded: { set }, slurm: {} }, inPlace: true })
  const [home, host] = [campus.site('embedded'), campus.site('slurm')]
  const root = home.user('root')
  root.write('/opt/software/modulefiles/large/1.0', `#%Module\nprepend-path PATH ${prefix}/bin\n`)
  root.write(`${prefix}/bin/large`, `#!/bin/sh\ntest -s ${prefix}/lib/0/1.py && echo done\n`)
  const treeBytes = writeFiles(root.path(`${prefix}/lib`))
  const received = async (): Promise<number> =>
    Number(
      await host
        .user('root')
        .run(`awk '/:/ && !/lo:/ { n += $2 } END { printf "%.0f", n }' /proc/net/dev`),
    )
  const start = async (
    name: 'ada' | 'bob',
    script: 'plain' | 'module',
    onSubmitted = (): void => {},
  ) => {
    const user = home.user(name)
    const body = script === 'plain' ? 'echo done' : 'module load large\nlarge'
    user.write(`${script}/job.sh`, `#!/bin/bash\ndate +%s%3N\n${body}\n`)
    const before = await received()
    const submit =
      'date +%s%3N; gridnode submit --quiet --cores 2 --walltime 5m job.sh; date +%s%3N'
    const [beginMs, job, submittedMs] = (
      await user.run(submit, { cwd: script }).finally(onSubmitted)
    ).split('\n')
    const log = await user.run(`gridnode wait ${job} >&2; gridnode logs ${job}`)
    assert.match(log, /^\d+\ndone\n/)
    const since = (text = ''): number => (Number.parseInt(text) - Number(beginMs)) / 1_000
    return {
      started: since(log),
      submission: since(submittedMs),
      bytes: (await received()) - before,
    }
  }
  // A user's first job creates a key, and a site's first job reads the login environment.
  for (const name of ['ada', 'bob'] as const) await start(name, 'plain')
  const idle = await start('bob', 'plain')
  const packed = new AbortController()
  const beside: number[] = []
  const others = async (): Promise<void> => {
    while (!packed.signal.aborted) beside.push((await start('bob', 'plain')).started)
  }
  const [first] = await Promise.all([start('ada', 'module', () => packed.abort()), others()])
  assert.ok(first.bytes > treeBytes / 4, 'the module was not sent')
  execFileSync('sync')
  const pair = async () => ({
    peer: await start('bob', 'plain'),
    ours: await start('bob', 'module'),
  })
  const later: Awaited<ReturnType<typeof pair>>[] = []
  const expired: typeof later = []
  for (let round = 0; round < rounds; round++) later.push(await pair())
  for (let round = 0; round < rounds; round++) {
    // A restart ends every listing, as five minutes would.
    await home.restart()
    await start('bob', 'plain')
    expired.push(await pair())
  }
  console.log(
    `modules: ${files} files, ${formatBytes(treeBytes)}; the first job was submitted in ${first.submission} s, sent ` +
      `${formatBytes(first.bytes)} and started after ${first.started} s; load average ${loadavg()[1]!.toFixed(1)}`,
  )
  const against = (name: string, pairs: typeof later): Figure[] =>
    (['started', 'submission'] as const).map((part) =>
      timeFigure(
        part === 'started' ? `${name} (goal: 2 s more)` : '  of which submission',
        'no modules',
        pairs.map(({ ours, peer }) => ({ ours: ours[part], peer: peer[part] })),
      ),
    )
  const { ours, peer } = later[0]!
  return [
    {
      name: "sent for a second user's first job (goal: under 1 MiB)",
      ours: formatBytes(ours.bytes),
      peerName: 'no modules',
      peer: formatBytes(peer.bytes),
      ratio: (peer.bytes / ours.bytes).toFixed(2),
    },
    ...against("start of a second user's job", later),
    ...against('the same after the listing has expired', expired),
    timeFigure(
      'start of another job during packing',
      'idle site',
      beside.map((one) => ({ ours: one, peer: idle.started })),
    ),
  ]
}

/** As in real software, a few libraries have most of the bytes, which compress to a third. */
function writeFiles(directory: string): number {
  const random = createCipheriv('aes-128-ctr', Buffer.alloc(16), Buffer.alloc(16))
  let bytes = 0
  for (let at = 0; at < files; at++) {
    const [parent, isLibrary] = [`${directory}/${Math.floor(at / 20)}`, at % 100 === 0]
    const content = Buffer.alloc(isLibrary ? 5_010_000 : 10_000, 'import module\n')
    const noise = random.update(content.subarray(0, content.length / 3))
    content.set(isLibrary ? noise : Buffer.from(noise.toString('base64')))
    mkdirSync(parent, { recursive: true })
    writeFileSync(`${parent}/${at}.${isLibrary ? 'so' : 'py'}`, content)
    bytes += content.length
  }
  execFileSync('sync')
  return bytes
}
