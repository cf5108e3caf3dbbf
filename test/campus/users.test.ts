// Several users at one site with real accounts: private jobs, names from a directory service,
// the removal of a user, and parallel uploads.

import type { MissingChunks } from '../../protocol/api/chunk-bundle.ts'
import type { JobDetail } from '../../protocol/api/jobs.ts'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import { assert, eventually, suite } from '../harness.ts'
import { openCampus } from './campus.ts'
import type { CampusSite, User } from './site.ts'

const t = suite('campus: multiple users')
let site: CampusSite
let ada: User, bob: User, admin: User, root: User

t.before(async (ctx) => {
  const campus = await openCampus(ctx, {
    sites: {
      embedded: { users: ['ada', 'bob', 'dan', 'eve'], set: { 'users.local_price_factor': '1' } },
    },
  })
  site = campus.site('embedded')
  ;[ada, bob, admin, root] = [
    site.user('ada'),
    site.user('bob'),
    site.user('gridnode'),
    site.user('root'),
  ]
  await root.run(`set -e
    printf '%s\\n' physics:x:45001:ada 'physics students:x:45002:bob' \\
      'lab staff@uni.example:x:45003:bob,cy@uni.example' >>/etc/group
    uid=45100
    for login in cy@uni.example cy@other.example ada@uni.example; do
      uid=$((uid + 1))
      echo "$login:x:$uid:$(id -g gridnode)::/home/$uid:/bin/bash" >>/etc/passwd
      install -d -o $uid /home/$uid
    done`)
  await admin.run('cat >>/srv/gridnode/gridnode.toml && gridnode admin reload', {
    input:
      '[project.physics]\nmembers = ["%physics"]\n' +
      '[project.lab]\nmembers = ["%lab staff@uni.example"]\nallocation = "50 cr a month"\n',
  })
})

const idOf = (text: string): string => /[0-9a-f]{12}/.exec(text)![0]
const detailOf = (job: string) => site.client.get<JobDetail>(`/v1/jobs/${job}`)

t("a user sees another user's job in the queue, but cannot read or inherit its files", async () => {
  ada.write('work/job.sh', '#!/bin/sh\necho SECRET | tee result\n')
  const slurm = { cwd: 'work', compat: 'slurm' } as const
  const number = (await ada.run('sbatch -W --parsable -t 1 job.sh', slurm)).trim().split(';')[0]
  assert.equal(ada.read('work/result'), 'SECRET\n')
  assert.match(await ada.run('gridnode status'), new RegExp(` ${number}$`, 'm'))
  const { job } = await detailOf(number!)
  assert.equal(await ada.run(`gridnode logs ${job}`), 'SECRET\n')
  assert.equal(await admin.run(`gridnode logs ${job}`), 'SECRET\n')
  assert.equal(await ada.run(`GRIDNODE_USER_KEY=new.key gridnode logs ${job}`), 'SECRET\n')
  for (const command of [`logs ${job}`, `fetch ${job} got`]) {
    assert.match((await bob.attempt(`gridnode ${command}`)).err, 'belongs to ada; only its owner')
  }
  assert.ok(!(await bob.run(`gridnode status --json ${job}`)).includes('SECRET'))
  assert.match(await bob.run('gridnode status'), 'bob has no jobs')
  assert.match(await bob.run('gridnode status --all-users'), /JOB +USER[^]* ada +job\.sh/)
  bob.write('work/list.sh', '#!/bin/sh\nls >seen\n')
  assert.match(await bob.run('squeue -t all', slurm), / job\.sh +ada /)
  const child = await bob.attempt(`sbatch -W -t 1 -d afterok:${number} list.sh`, slurm)
  assert.match(child.err, 'belongs to another user, so this job waits for it but gets no files')
  assert.match(bob.read('work/seen'), 'list.sh')
  assert.ok(!bob.read('work/seen').includes('result'))
})

t('only an exact group name authorizes submissions and quotes for a project', async () => {
  for (const command of ['submit --project Physics', 'quote --project physics']) {
    const { err } = await bob.attempt(`gridnode ${command} -- true`)
    assert.match(err, 'bob is not a member of project physics')
  }
  await ada.run('gridnode quote --project physics -- true')
})

t(
  'a Unix login user@domain maps to the gridnode name user, unless another account has that name',
  async () => {
    const as = (uid: number, command: string) =>
      root.attempt(
        `cd /home/${uid} && HOME=$PWD ` +
          `setpriv --reuid ${uid} --regid gridnode --clear-groups ${command}`,
      )
    assert.match((await as(45_101, 'gridnode account')).out, /^cy at embedded[^]*\nlab /)
    assert.match((await as(45_102, 'gridnode account')).err, 'set GRIDNODE_USER=cy.other.example')
    assert.match(
      (await as(45_102, 'env GRIDNODE_USER=cy.other.example gridnode account')).out,
      /^cy\.other\.example at /,
    )
    assert.match((await as(45_103, 'gridnode account')).err, 'ada belongs to another account')
  },
)

t('[GATE-6] parallel submissions of a large new input all succeed', async () => {
  const submit = async (user: string, count: number): Promise<void> => {
    const { out, err } = await site.user(user).attempt(`seq -f '${user} %099.0f' 320000 >input
      for _ in $(seq ${count}); do gridnode submit -q --hold --in input -- true & done
      wait`)
    assert.equal(new Set(out.match(/^[0-9a-f]{12}$/gm)).size, count, err)
  }
  await Promise.all([submit('dan', 10), submit('eve', 2)])
})

t(
  "[NAME-8] a user's jobs are held on leaving a project, and an administrator can cancel and erase them",
  async () => {
    await bob.run('gridnode submit -w --project lab -t 1m -- sh -c "sleep 1; echo bob-output"')
    const job = idOf(
      await bob.run('gridnode submit --project lab -t 10m --array 1-12%1 -- sleep 600'),
    )
    await eventually(async () => (await detailOf(job)).tasks.running === 1)
    await root.run('sed -i s/:bob,cy@/:cy@/ /etc/group')
    await bob.run('head -c 1M /dev/zero >/srv/gridnode/people/large')
    await admin.run('gridnode admin reload')
    assert.equal((await detailOf(job)).heldTasks, '1-12')
    await eventually(() => !root.exists('/srv/gridnode/people/large'))
    for (const command of ['submit --project lab -- true', `release ${job}`]) {
      assert.match(
        (await bob.attempt(`gridnode ${command}`)).err,
        'bob is not a member of project lab',
      )
    }
    assert.match(
      await admin.run('gridnode people forget bob'),
      new RegExp(`${(await detailOf(job)).number} .* lab\n.*gridnode cancel --operator --user bob`),
    )
    assert.match(
      (await admin.attempt('gridnode people erase bob')).err,
      `job ${job} is still active`,
    )
    assert.match(
      await admin.run('gridnode people forget --cancel bob'),
      'cancelled 1 unfinished job',
    )
    await eventually(
      async () =>
        (await detailOf(job)).contracts.every(({ state }) => state === 'settled') &&
        (await detailOf(job)).state === 'cancelled',
    )
    const report = () => admin.run('gridnode billing report --by user,project,job --json')
    const totalOf = (text: string) => (JSON.parse(text) as { total: { amount: string } }).total
    const before = await report()
    assert.match(before, '"bob"')
    assert.ok(totalOf(before).amount !== '0')
    assert.match(await admin.run('gridnode people erase bob'), /erased-[0-9a-f]{8}/)
    const after = await report()
    assert.equal(totalOf(after), totalOf(before))
    const shown =
      after + (await admin.run('gridnode status -A; gridnode people; gridnode billing project lab'))
    assert.ok(!/bob|list\.sh/.test(shown), shown)
    const hashes = [sha256Hex('bob-output\n')]
    const lookup = `curl -sS --unix-socket /srv/gridnode/admin.sock -d '${JSON.stringify({ hashes })}' http://localhost/v1/chunks/missing`
    const missing = async () => (JSON.parse(await root.run(lookup)) as MissingChunks).missing
    assert.equal(await missing(), [])
    // The spool keeps files for some minutes, so the daemon continues an hour later.
    await root.run(`echo 'const { now } = Date; Date.now = () => now() + 3_600_000' >/etc/later.mjs
    chmod 644 /etc/later.mjs`)
    await site.stop()
    await root.run('rm /srv/gridnode/clock')
    await site.start({ NODE_OPTIONS: '--import=/etc/later.mjs' })
    await eventually(() => !root.exists('/srv/gridnode/erasure-pending'))
    assert.equal(await missing(), hashes)
  },
)

t('account keys add rejects a huge file without reading it', async () => {
  const { err } = await ada.attempt('truncate -s 3G big; gridnode account keys add big')
  assert.match(err, 'big is not a key')
})
