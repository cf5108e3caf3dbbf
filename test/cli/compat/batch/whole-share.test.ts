// Tests that the directory of a batch job behaves as if it were shared. Files that a program writes
// just after its submission reach the job, and so do files outside of the directory that the script
// names. Files that are not sent are reported.

import { symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { siteClient } from '../../../../cli/base/client.ts'
import type { Context as Command } from '../../../../cli/base/command.ts'
import { lock } from '../../../../cli/base/lock-file.ts'
import { selectSite } from '../../../../cli/base/site-selection.ts'
import type { Terminal } from '../../../../cli/base/terminal.ts'
import { agentFiles } from '../../../../cli/results/agent/agent-files.ts'
import { openRecords } from '../../../../cli/results/records.ts'
import { rescanDelayMs, rescanDue } from '../../../../cli/results/rescan.ts'
import { manifestOf } from '../../../../protocol/rules/jobs/manifest.ts'
import { assert, suite, type Context } from '../../../harness.ts'
import { fixtureEpochMs } from '../../fixture-node.ts'
import { listDirectory, openRig, put, sent, sentManifest, type Rig } from './submit-rig.ts'

const t = suite('emulation of a shared directory for batch jobs')
const script = { 'job.sh': '#!/bin/sh\ntrue\n' }

/** Emulates the background helper's rescan of the directory. */
async function helper(ctx: Context, rig: Rig): Promise<(afterMs: number) => Promise<number>> {
  rig.env['GRIDNODE_BATCH_HELPER'] = ''
  const terminalAt = (ms: number) =>
    ({
      env: rig.env,
      cwd: rig.cwd,
      nowEpochMs: () => fixtureEpochMs + ms,
      sleep: () => Promise.resolve(),
    }) as unknown as Terminal
  const { directory } = rig.node
  const agent = agentFiles({ terminal: terminalAt(0), directory })
  agent.create()
  ctx.after((await lock(agent.lock, terminalAt(0), 0))!)
  return async (afterMs) => {
    const terminal = terminalAt(afterMs)
    const client = siteClient(await selectSite(directory, terminal))
    return rescanDue(
      { terminal, directory, client: () => client } as unknown as Command,
      openRecords(terminal),
    )
  }
}

t('a rescan withholds and reports a file that has gained a password', async (ctx) => {
  const rig = await openRig(ctx)
  put(rig, { ...script, 'old.env': 'PASSWORD=a\n', 'new.env': 'DEBUG=1\n' })
  const look = await helper(ctx, rig)
  await rig.call('slurm/sbatch', 'job.sh')
  put(rig, { 'new.env': 'PASSWORD=b\n' })
  await look(rescanDelayMs)
  const { inputs } = rig.requests[0]!['change'] as { inputs: string }
  assert.equal(Object.keys(sent(rig, inputs)), ['job.sh'])
  const { err } = await rig.call('slurm/squeue')
  assert.equal(err.match(/\w+\.env is not sent/g), ['new.env is not sent'])
})

t("a file written just after submission is added to the job's inputs by a rescan", async (ctx) => {
  const rig = await openRig(ctx)
  put(rig, script)
  const look = await helper(ctx, rig)
  await rig.call('slurm/sbatch', 'job.sh')
  const { id, body } = rig.job()
  assert.equal([body['begin_ms'], Object.keys(sent(rig))], [fixtureEpochMs + 10_000, ['job.sh']])
  put(rig, { late: 'here' })
  assert.equal([await look(rescanDelayMs - 1), rig.requests], [1, []])
  assert.equal(await look(rescanDelayMs), 0)
  const [{ verb, job, change } = {}] = rig.requests as {
    verb?: string
    job?: string
    change?: Record<string, unknown>
  }[]
  assert.equal([verb, job, change?.['begin_ms']], ['alter', id, 0])
  const { files } = sentManifest(rig, String(change?.['inputs']))
  assert.equal(
    change?.['inputs_bytes'],
    files.reduce((sum, file) => sum + file.sizeBytes, 0),
  )
  assert.equal(sent(rig, String(change?.['inputs'])), { ...script, late: 'here' })
  await rig.call('slurm/sbatch', '--begin', 'now+1hour', 'job.sh')
  assert.equal(await look(2 * rescanDelayMs), 0)
  assert.equal(rig.requests[1]?.['change'], { begin_ms: fixtureEpochMs + 3_600_000 })
})

t(
  'a series of submissions shares rescans, which delays no job by more than a second',
  async (ctx) => {
    const rig = await openRig(ctx)
    put(rig, script)
    const rescan = await helper(ctx, rig)
    const records = openRecords({ env: rig.env } as unknown as Terminal)
    for (const ms of [0, 700, 1_400]) {
      await rig.call('slurm/sbatch', 'job.sh')
      records.scheduleRescan(
        { ...records.rescanOf(rig.job().id)!, epochMs: fixtureEpochMs + ms },
        true,
      )
    }
    for (const [ms, started] of [
      [1_999, 0],
      [2_000, 2],
      [2_399, 2],
      [2_400, 3],
    ] as const) {
      assert.equal([await rescan(ms), rig.requests.length], [3 - started, started])
    }
  },
)

t(
  'a Snakemake step gets only its own records, unless it is a group or its rule is recursive',
  async (ctx) => {
    const rig = await openRig(ctx)
    const rescan = await helper(ctx, rig)
    const longName = 'eHh4'.repeat(70)
    const own = [
      '.snakemake/metadata/YWF-YQ==',
      `.snakemake/metadata/@${longName.slice(0, 254)}/${longName.slice(254)}`,
      'slurm-1.out',
      'undeclared.txt',
      'runs/slurm-7.out',
      'runs/.snakemake/log/1.log',
    ]
    const others = [
      '.snakemake/metadata/Yg==',
      '.snakemake/log/1.log',
      'slurm-2.out',
      'snakejob.r.1.sh.e3',
    ]
    put(rig, Object.fromEntries([...own, ...others].map((path) => [path, 'x'])))
    put(rig, { [others[0]!]: '{"rule": "first"}' })
    for (const [rule, expected] of [
      ['second', own],
      ['first', [...own, ...others]],
      [undefined, [...own, ...others]],
    ] as const) {
      const properties = {
        rule,
        input: ['b', 'slurm-1.out', 'runs'],
        output: ['aa~a', 'x'.repeat(210)],
      }
      put(rig, { 'job.sh': `#!/bin/sh\n# properties = ${JSON.stringify(properties)}\ntrue\n` })
      await rig.call('slurm/sbatch', 'job.sh')
      put(rig, { 'undeclared.txt': String(rule) })
      await rescan(rescanDelayMs)
      const { inputs } = rig.requests.at(-1)!['change'] as { inputs: string }
      for (const files of [sent(rig), sent(rig, inputs)]) {
        assert.equal(new Set(Object.keys(files)), new Set([...expected, 'job.sh']))
      }
    }
  },
)

t(
  'a failed rescan of the directory is reported by the next command, with the reason',
  async (ctx) => {
    const rig = await openRig(ctx)
    put(rig, script)
    rig.env['GRIDNODE_SHARE_BYTES'] = '1KiB'
    const rescan = await helper(ctx, rig)
    const stale = 'does not see the changes to its directory since it was sent: '
    const messageAfter = async (late: Record<string, string>): Promise<string> => {
      assert.equal((await rig.call('slurm/sbatch', 'job.sh')).code, 0)
      put(rig, late)
      await rescan(rescanDelayMs)
      return (await rig.call('slurm/squeue')).err
    }
    rig.refusal = 'the spool is full'
    assert.equal(await messageAfter({}), '')
    assert.match(await messageAfter({ small: 'x' }), `${stale}the spool is full`)
    const records = openRecords({ env: rig.env } as unknown as Terminal)
    const { id } = rig.job()
    assert.equal(records.get(id)!.omissions, [`the job ${stale}the spool is full`])
    rig.isCancelled = true
    assert.equal(await messageAfter({ other: 'x' }), '')
    rig.isCancelled = false
    delete rig.refusal
    // A later rescan that succeeds removes the report.
    records.scheduleRescan(records.rescanOf(id)!, true)
    await rescan(rescanDelayMs)
    assert.equal(records.get(id)!.omissions, [])
    assert.match(await messageAfter({ large: 'x'.repeat(1_025) }), `${stale}the directory now`)
  },
)

t(
  'with sbatch -W, or with the background helper off, a job does not wait for a directory rescan',
  async (ctx) => {
    const rig = await openRig(ctx)
    put(rig, script)
    await rig.call('slurm/sbatch', 'job.sh')
    assert.equal(rig.job().body['begin_ms'], undefined)
    await helper(ctx, rig)
    rig.left = {}
    await rig.call('slurm/sbatch', '-W', 'job.sh')
    assert.equal(rig.job().body['begin_ms'], undefined)
  },
)

t(
  'warns of files that cannot be sent because of their names, and preserves internal symlinks',
  async (ctx) => {
    const rig = await openRig(ctx)
    put(rig, { ...script, 'data/a': '1' })
    const here = rig.cwd
    writeFileSync(Buffer.concat([Buffer.from(`${here}/caf`), Buffer.from([0xe9])]), 'x')
    writeFileSync(join(here, 'a\\b'), 'x')
    symlinkSync('data', join(here, 'linked'))
    symlinkSync('.', join(here, 'data/up'))
    symlinkSync('gone', join(here, 'dangling'))
    const { code, err } = await rig.call('slurm/sbatch', 'job.sh')
    assert.equal([code, sent(rig)], [0, { ...script, 'data/a': '1', 'linked/a': '1' }])
    const terminal = { env: rig.env, cwd: here, nowEpochMs: Date.now } as unknown as Terminal
    const manifest = await listDirectory(here, terminal)
    const { links } = assert.accepted(manifestOf(manifest))
    assert.equal(
      links!.map(({ path, target }) => ({ path, target })),
      [
        { path: 'dangling', target: 'gone' },
        { path: 'data/up', target: '.' },
        { path: 'linked', target: 'data' },
      ],
    )
    assert.equal(err.split('\n').toSorted().slice(1), [
      `gridnode: ${here}/a\\b is not sent: the path contains a backslash`,
      `gridnode: ${here}/caf\ufffd is not sent: its name is not valid UTF-8`,
    ])
  },
)

t("the user's keys and token are never sent with the directory", async (ctx) => {
  const rig = await openRig(ctx)
  put(rig, { ...script, '.config/gridnode/sites/a.example/user.key': 'key', '.config/other': '1' })
  put(rig, { token: 'token', 'token.txt': '2' })
  rig.env['XDG_CONFIG_HOME'] = join(rig.cwd, '.config')
  rig.env['GRIDNODE_TOKEN_FILE'] = 'token'
  const { code } = await rig.call('slurm/sbatch', 'job.sh')
  assert.equal([code, sent(rig)], [0, { ...script, '.config/other': '1', 'token.txt': '2' }])
})

t('sends only those files of sibling directories that the script names', async (ctx) => {
  const rig = await openRig(ctx)
  put(rig, { 'steps/a/out.txt': '1', 'steps/a/other': '2', 'steps/b/x': '3', 'ref/d/e': '4' })
  put(rig, { 'env/bin/python': '', 'env/lib/x': '' })
  const submit = async (text: string): Promise<readonly unknown[]> => {
    const { err } = await rig.call('slurm/sbatch', '--chdir', 'steps/b', '--wrap', text)
    return [rig.job().body['seen_at'], sent(rig), err]
  }
  assert.equal(await submit('ln -s ../a/out.txt f; cat f'), [
    `${rig.cwd}/steps`,
    { 'b/x': '3', 'a/out.txt': '1' },
    `gridnode: sharing 2 B: the job's directory, ${rig.cwd}/steps/a/out.txt (1 B); ` +
      `results also return to ${rig.cwd}/steps/a\n`,
  ])
  assert.match(String(rig.job().body['script']), `cd '${rig.cwd}/steps/b' || exit 1\n`)
  const both = `ln -s ${rig.cwd}/ref/d "${rig.cwd}/steps/a/out.txt" .`
  assert.equal(await submit(both), [
    rig.cwd,
    { 'ref/d/e': '4', 'steps/a/out.txt': '1', 'steps/b/x': '3' },
    `gridnode: sharing 3 B: the job's directory, ${rig.cwd}/ref/d (1 B), ` +
      `${rig.cwd}/steps/a/out.txt (1 B); results also return to ${rig.cwd}/ref/d, ${rig.cwd}/steps/a\n`,
  ])
  // A directory with software in it is not hidden by the job's own.
  const [root, files, told] = await submit(`${rig.cwd}/env/bin/python ${rig.cwd}/ref/d/e`)
  assert.equal([root, files], [`${rig.cwd}/steps/b`, { x: '3' }], String(told))
  assert.match(String(told), `${rig.cwd}/env is an installation that is not sent`)
  assert.match(String(told), `${rig.cwd}/ref/d/e is outside the job's directory, and is not sent`)
  assert.equal((await submit('cat /etc/hostname /usr/bin/env'))[2], '')
})
