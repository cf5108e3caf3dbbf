// Tests that jobs take their home's system from Debian 13 to a Debian 12 with Apptainer, and to the
// embedded executor. test/outside/older-system.ts tests the other direction.
// group: own-campuses

import type { SystemLayerResponse } from '../../../protocol/api/system-layer.ts'
import { assert, suite } from '../../harness.ts'
import type { Campus } from '../campus.ts'
import { openSystems, testSystemAt } from './systems.ts'

let campus: Campus
const t = suite("campus: the home's system")
t.before(async (ctx) => {
  campus = await openSystems(ctx, 'south')
})

function admin(command: string): Promise<string> {
  return campus.site('south').user('gridnode').run(`gridnode admin ${command}`)
}

async function layer() {
  return (JSON.parse(await admin('publish-system --show --json')) as SystemLayerResponse).layer
}

testSystemAt(t, () => campus, 'south', ['north', 'embedded'])

t('a quote shows programs of another architecture, and commands that a host rejects', async () => {
  const ada = campus.site('south').user('ada')
  ada.write('power/job.sh', '#!/bin/sh\n./a\nsbatch job.sh\n')
  const out = await ada.run(`cd power; cp /bin/true a
    printf '\\25' | dd of=a bs=1 seek=18 conv=notrunc; gridnode quote job.sh 2>&1 || true`)
  assert.match(out, 'its programs are for ppc64le, but the published system')
  assert.match(out, 'sbatch is not allowed')
})

t('[SYSTEM-10] a preview lists the choices', async () => {
  const before = await layer()
  const preview = await admin('publish-system --preview')
  assert.match(preview, /^chosen \(in no package\):\n(  .*\n)*  \/usr\/local\/bin\/release$/m)
  assert.match(preview, /^not chosen \(in no package\):\n(  .*\n)*  \/usr\/local\/sbin\/power$/m)
  assert.equal(await layer(), before)
})

t(
  '[SYSTEM-1] [SYSTEM-4] only an administrator withdraws it, and an update suspends it',
  async () => {
    const site = campus.site('south')
    assert.ok((await site.user('ada').attempt('gridnode admin publish-system --withdraw')).code)
    assert.equal((await layer())?.omitted.credential, ['/etc/profile.d/monitor.sh'])
    await site.user('gridnode').attempt('gridnode admin probe')
    assert.equal((await layer())?.suspended, undefined)
    await site.user('root').run("sed -i '0,/^Version: .*/s//&.1/' /var/lib/dpkg/status")
    const { out } = await site.user('gridnode').attempt('gridnode admin probe')
    assert.match(out, /do not take the system along: the nodes' packages have changed/)
    assert.match(await admin('publish-system --withdraw'), /^no system is published/)
  },
)

t('a job in an image cannot share a path outside its directory', async () => {
  const { code, err } = await campus.site('embedded').user('ada').attempt(`mkdir -p run data; cd run
    mksquashfs ../data empty.sqsh; gridnode submit --image ./empty.sqsh --share ../data -- true`)
  assert.match(err, /cannot share .*data with a job in an image/)
  assert.equal(code, 2)
})
