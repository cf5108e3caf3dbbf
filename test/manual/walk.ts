// Follows docs/admin/ on the machine of `b.example`, from the installation through restore
// and upgrade, and then checks what a guest's job and a second user can access. It runs on the
// campus and under a real systemd.

import { sudoersText } from '../../node/scheduler/processes/switch-account.ts'
import type { PeerRow } from '../../protocol/api/jobs.ts'
import type { LedgerSummary } from '../../protocol/api/ledger.ts'
import { shellWord } from '../../protocol/base/shell-word.ts'
import { assert, eventually } from '../harness.ts'
import { addProxyNodes } from './overflow.ts'
import { download } from './packages.ts'
import { transcribe, type Terminal } from './terminal.ts'

/** The running site `a.example`. */
export interface Member {
  invite(): Promise<string>
  /** Runs a command as one of its users, and returns the output. */
  asUser(command: string): Promise<string>
}

const mountDisk =
  'mkdir -p /srv/gridnode && mount -t tmpfs -o mode=755 disk /srv/gridnode && ' +
  'mkdir -m 700 /srv/gridnode/lost+found'

/** The machine has Slurm, and the packages of `buildReleases`. */
export async function setUp(site: Terminal, member: Member): Promise<void> {
  await site.quietly(
    'root',
    'for name in ada bob eve; do useradd -m -s /bin/bash $name; done; ' +
      'install -d -m 700 /media/usb',
  )
  await site.quietly('root', `${mountDisk} && ${download(1)}`)
  await site.follow('Install')
  await site.follow('Job accounts')
  await site.follow('Create the site')
  await site.quietly('root', `echo ${shellWord(await member.invite())} >token`)
  const printed = await site.follow('Join the federation')
  assert.ok(!printed.includes('useradd'), `init omits the steps that are done: ${printed}`)
  const pool = Array.from({ length: 8 }, (_, at) => `gridjob${at + 1}`)
  assert.equal(
    await site.quietly('root', 'cat /etc/sudoers.d/gridnode'),
    sudoersText('gridnode', pool),
  )
  assert.match(printed, /scheduler\.bubblewrap\s+defaults\s+to\s+true|Neither bubblewrap/)
  await site.follow('Remove the root key')
  await site.follow('Start the service')
  await linked(site)
  transcribe('\n## The first guest job\n')
  assert.match(await member.asUser(asJob('id -un')), /^gridjob\d$/m)
  await site.follow('Give users access')
  await site.run('root', 'usermod -aG gridnode bob')
  await site.follow('Schedule backups')
  // With this limit, half of the probe's jobs get their IDs late.
  const limit = '/etc/gridnode/gridnode.d/limit.toml'
  await site.quietly(
    'root',
    `echo guests.cores = 4 | install -D -m 644 /dev/stdin ${limit} && gridnode admin reload`,
  )
  let checked: string
  try {
    checked = await site.follow('Check the site')
  } finally {
    await site.quietly('root', `rm ${limit} && gridnode admin reload`)
  }
  assert.notMatch(checked.slice(checked.indexOf('PASSED')), /job waiting/)
  assert.match(checked, /^[^\n]*\bOK\b[^]*^gridjob\d$/m)
}

/** Loses the data directory after a guest has paid for work that no backup has. */
export async function loseAndRestore(site: Terminal, member: Member): Promise<void> {
  const earlier = Number((await pairOf(site))?.balance)
  assert.match(await member.asUser(asJob('sleep 1; id -un')), /^gridjob\d$/m)
  const owed = await eventually(
    async () => {
      const pair = await pairOf(site)
      return Number(pair?.balance) > earlier && Number(pair?.heldByThem) === 0 && pair?.balance
    },
    { what: 'the guest has paid' },
  )
  transcribe('\n## The disk is replaced\n')
  await site.run('root', 'systemctl stop gridnode && umount --lazy /srv/gridnode')
  await site.run('root', `${mountDisk} && chown gridnode /srv/gridnode`)
  assert.match(
    await site.follow('A new epoch'),
    /b\.example is now in epoch 2[^]*still uses \/etc\/gridnode/,
  )
  await eventually(async () => (await pairOf(site))?.balance === owed, {
    what: 'the balance is back',
  })
  await site.run('gridnode', 'gridnode billing ledger')
  await linked(site)
}

/** Upgrades while a job of ada runs, and checks the site before that job ends. */
export async function upgradeAndProbe(site: Terminal, member: Member): Promise<void> {
  transcribe('\n## A user submits a job\n')
  const script = 'echo "$SECRET" | tee result; pwd; until [ -e go ]; do sleep 0.2; done'
  const job = (
    await site.run(
      'ada',
      'gridnode submit --quiet --sites b.example ' +
        `--env SECRET=confidential --out result -- sh -c '${script}'`,
    )
  ).trim()
  const directory = await eventually(
    async () =>
      /^\/shared\/.*/m.exec(await site.quietly('ada', `gridnode logs ${job} || true`))?.[0],
    { what: "ada's job runs" },
  )
  await site.quietly('root', download(2))
  assert.match(await site.follow('Upgrade'), /Unpacking gridnode \(\S+-2\) over/)
  await linked(site)
  await checkAccess(site, member, `${directory}/result`)
  await site.quietly('root', `touch ${directory}/go`)
  await site.run('ada', `gridnode logs --follow ${job} && gridnode fetch ${job} got`)
  assert.equal(await site.run('ada', 'find got -name result -exec cat {} +'), 'confidential\n')
  for (const command of [`logs ${job}`, `fetch ${job} got`, 'ledger credit a.example 777']) {
    const { code, out, err } = await site.attempt('bob', `gridnode ${command}`)
    assert.ok(code !== 0 && !out.includes('confidential'), `bob may not: ${command}`)
    assert.match(err, /owner|administrator|your/)
  }
  const seen = await site.attempt('bob', `gridnode status --json ${job}; gridnode status`)
  assert.ok(!/confidential|tee result/.test(seen.out), "bob does not see ada's script")
  const outsider = await site.attempt('eve', 'gridnode status')
  assert.match(outsider.err, /restricted to group gridnode, and you are not a member/)
  await site.run('gridnode', 'gridnode health')
}

async function checkAccess(site: Terminal, member: Member, taskFile: string): Promise<void> {
  transcribe("\n## What a guest's job and a second user can reach\n")
  const list = async (find: string): Promise<string[]> =>
    (await site.quietly('root', `find ${find}`)).trim().split('\n')
  // Every file is tried by its name: a directory that cannot be listed may still be traversed.
  const paths = await list(`/srv/gridnode /backup/gridnode ${taskFile} ! -type l`)
  for (const end of ['/keys/network.key', '/admin.sock', '/db/CURRENT', '/result']) {
    assert.ok(
      paths.some((path) => path.endsWith(end)),
      `there is a ${end}`,
    )
  }
  await site.quietly('root', `printf '%s\\n' ${paths.map(shellWord).join(' ')} >/etc/probed`)
  const probe =
    'test -d /srv/gridnode -a -d /backup/gridnode && while read -r path; do ' +
    'if [ -r "$path" -o -w "$path" ]; then echo "open: $path"; fi; done </etc/probed && ' +
    'echo "tried $(wc -l </etc/probed) paths as $(id -un)"'
  const opened = (output: string): string[] => {
    assert.match(output, new RegExp(`^tried ${paths.length} paths as (gridjob\\d|bob)$`, 'm'))
    return [...output.matchAll(/^open: (.*)/gm)].map(([, path = '']) => path).toSorted()
  }
  assert.equal(opened(await member.asUser(asJob(probe))), [])
  assert.equal(
    opened(await site.run('bob', probe)),
    ['console.sock', 'node.sock', 'people'].map((name) => `/srv/gridnode/${name}`),
  )
  assert.equal(opened(await site.run('bob', asJob(probe))), [])
}

/** Runs the last steps of the setup, which only the site's own users need. */
async function prepareForUsers(site: Terminal): Promise<void> {
  await site.follow('Prepare the login nodes')
  await eventually(() => site.quietly('ada', 'ls /var/lib/gridnode-agents/alive'), {
    what: 'the service that restarts agents runs',
  })
  await site.follow('Let jobs leave')
  assert.match(await site.run('ada', 'PATH=/opt/grid-bin:$PATH sinfo -M gridnode -N'), 'a.example')
}

/** Runs the sections that the other functions omit. */
export async function followTheRest(site: Terminal): Promise<void> {
  await prepareForUsers(site)
  assert.match(await site.follow('Monthly reports'), /month,user,project/i)
  assert.match(await site.follow('Maintenance'), /^remaining tasks: \d+ running/m)
  await site.run('gridnode', `sh -c "$(cut -d ' ' -f 7- /etc/cron.d/gridnode)"`)
  await site.run(
    'gridnode',
    'umask 077; cd /srv/gridnode; mkdir templates; ' + 'echo "#!/bin/sh" >templates/empty.sh',
  )
  const submit = 'gridnode submit --quiet --template empty'
  assert.match((await site.attempt('ada', submit)).err, /chmod go\+rX \/srv\/gridnode\/templates/)
  await site.run('gridnode', 'umask 077; echo "--walltime 7m" >/srv/gridnode/job-defaults')
  assert.match(
    (await site.attempt('ada', 'gridnode submit -- true')).err,
    /chmod go\+rX \/srv\/gridnode\/job-defaults/,
  )
  const recover = 'runuser -u gridnode -- gridnode billing ledger recover --dir /srv/gridnode'
  await site.run('root', 'systemctl stop gridnode')
  const recovered = await site.run('root', `${recover} --root-key - </media/usb/root.key`)
  assert.match(recovered, /b\.example is now in epoch 3/)
  await site.run('root', 'systemctl start gridnode')
  // The restart has made both readable.
  assert.match(await site.run('ada', `gridnode status --json $(${submit})`), /walltime\w*": 420/)
  await site.follow('Monitoring')
  assert.match(await site.follow('Prices and credit'), /night[^]*partners/)
  await site.run('root', 'install -d -m 755 /db /db/genomes')
  await site.follow("Users' software and files")
  await site.follow('Images and remote data')
  await site.run('gridnode', 'gridnode admin reload')
  await eventually(
    async () => /genomes.*2026\.09/.test(await site.quietly('ada', 'gridnode sites b.example')),
    { what: 'b.example offers its data set' },
  )
  const exporting = 'gridnode submit --sites a.example -- cat /proj/patients/list'
  assert.match(
    (await site.attempt('ada', exporting)).err,
    '/proj/patients must not leave this site',
  )
  await site.run('root', 'install -d -m 755 /apps /apps/{vasp,matlab,ansys,stata}')
  const refused = await site.attempt('gridnode', 'gridnode admin publish-system')
  assert.match(refused.err, 'first set data.licensed_modules')
  await site.follow('Export your software')
  assert.match((await site.attempt('gridnode', 'gridnode health')).out, 'modules: omits stata,')
  await site.follow('What keeps jobs here')
  await site.run('root', 'useradd easybuild && groupadd apps')
  await site.follow('Name who maintains your modules')
  assert.match(await site.follow('What the federation has saved'), /^Hosted +\d+ jobs?,/m)
  await site.run('gridnode', 'gridnode admin reload')
  await site.follow('The embedded sandbox')
}

/** Sets up and removes overflow, each after a failure of systemctl. */
export async function tryOverflow(site: Terminal): Promise<void> {
  const failing = async (command: string): Promise<string> => {
    const { code, err } = await site.attempt(
      'root',
      `unshare -m sh -c 'mount --bind /bin/false /usr/bin/systemctl; gridnode overflow ${command}'`,
    )
    assert.equal(code, 1)
    return err
  }
  assert.match(await failing('setup'), /\/etc\/gridnode-overflow[^]*^PartitionName=grid-proxy /m)
  await addProxyNodes(site, await site.run('root', 'gridnode overflow setup'))
  assert.match(await failing('remove'), /Still installed: \/etc\/gridnode-overflow/)
  assert.match(await site.follow('Remove'), 'Removed the partitions')
  await site.run('root', 'systemctl stop gridnode-agents && ! systemctl is-active gridnode-agents')
}

/** A command that runs the script at b.example and prints its output. */
function asJob(script: string): string {
  return (
    `job=$(gridnode submit --quiet --sites b.example -- sh -c '${script}') && ` +
    'gridnode logs --follow $job'
  )
}

async function pairOf(site: Terminal): Promise<LedgerSummary['pairs'][number] | undefined> {
  const text = await site.quietly('gridnode', 'gridnode billing ledger --json')
  return (JSON.parse(text) as LedgerSummary).pairs[0]
}

async function linked(site: Terminal): Promise<void> {
  await eventually(
    async () => {
      const text = await site.quietly('gridnode', 'gridnode sites peers --json')
      return (JSON.parse(text) as PeerRow[]).some(
        ({ state, trouble }) => state === 'up' && trouble === undefined,
      )
    },
    { what: 'b.example is linked to a.example' },
  )
}
