// Determines the addresses of a rental's machines at this host, and writes the list of all machines
// to their task directories [PEERS-1]. The state machine requests this repeatedly until the start,
// so an operation that fails is only logged.

import type { ContractId, TrancheId } from '../../../protocol/base/ids.ts'
import { rangesValues } from '../../../protocol/base/ranges.ts'
import type { HostTranche } from '../../../protocol/machine/model/host-records.ts'
import { formatPeers } from '../../../protocol/rules/jobs/peers.ts'
import { traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { Loop } from '../../loop/loop.ts'
import { get, viewOf } from '../../loop/tables.ts'
import type { Driver } from '../../scheduler/driver.ts'
import { addressesName } from '../../scheduler/processes/node-addresses.ts'
import type { Workspace } from '../../staging/workspace.ts'
import { messageOf } from '../../system/failure.ts'
import type { Logger } from '../../system/logger.ts'
import { ownAddresses, parseAddresses, publishedAddress } from '../../system/published-address.ts'
import { peersName } from './rental-submission.ts'

interface PeerFileParts {
  readonly loop: Loop
  readonly driver: Pick<Driver, 'kind'>
  readonly workspace: Workspace
  readonly logger: Pick<Logger, 'warn'>
  /** Returns the current value of `rentals.address`. */
  readonly addressSetting: () => string
}

export interface PeerFiles {
  sync(contract: ContractId): Promise<void>
}

interface Machine {
  readonly tranche: TrancheId
  readonly task: number
  readonly directory: string
}

const fileBytesMax = 32 * 1024
const warnedMax = 1_000

const contractOf = ({ contract }: HostTranche): string => contract

export function openPeerFiles(parts: PeerFileParts): PeerFiles {
  const { loop, driver, workspace, logger } = parts
  const warned = new Set<string>()

  const warnOnce = (message: string, { tranche }: Machine, detail: string): void => {
    if (warned.has(`${tranche} ${message}`)) return
    if (warned.size >= warnedMax) warned.clear()
    warned.add(`${tranche} ${message}`)
    logger.warn(message, { tranche, detail })
  }

  const read = async ({ directory }: Machine, name: string): Promise<string> => {
    const { bytes } = await workspace.peek(directory, name, { offset: 0, bytesMax: fileBytesMax })
    return Buffer.from(bytes).toString()
  }

  const locate = async (contract: ContractId, machine: Machine): Promise<void> => {
    const node =
      traitsOf(driver.kind).tasksRun === 'locally'
        ? ownAddresses()
        : parseAddresses(await read(machine, addressesName))
    if (!node) return
    const setting = parts.addressSetting()
    const address = publishedAddress(setting, node)
    const { task } = machine
    if (address === undefined) {
      const detail = `${JSON.stringify(node.addresses.slice(0, 8))} has none in ${setting}`
      warnOnce('a rented machine has no address that matches rentals.address', machine, detail)
    } else if (get(loop.tables, 'hostContracts', contract)?.peers?.[task]?.address !== address) {
      loop.push({ kind: 'machineLocated', contract, task, address })
    }
  }

  const textOf = (id: ContractId): string | undefined => {
    const contract = get(loop.tables, 'hostContracts', id)
    return contract?.peers && formatPeers(contract.peers, contract.cores)
  }

  const machinesOf = (contract: ContractId): Machine[] =>
    viewOf(loop.tables)
      .having('hostTranches', contractOf, contract)
      .flatMap(([, tranche]) =>
        hasDirectories(tranche)
          ? [...rangesValues(tranche.tasks)].map((task) => ({
              tranche: tranche.id,
              task,
              directory: workspace.directory(tranche.id, task),
            }))
          : [],
      )

  const forEach = async (
    machines: readonly Machine[],
    failure: string,
    work: (machine: Machine) => Promise<void>,
  ): Promise<void> => {
    await Promise.all(
      machines.map((machine) =>
        work(machine).catch((error: unknown) => warnOnce(failure, machine, messageOf(error))),
      ),
    )
  }

  return {
    async sync(contract) {
      // A request that arrives while this one runs is dropped, so repeat until nothing has changed.
      for (let done = ''; ;) {
        const [text, machines] = [textOf(contract), machinesOf(contract)]
        const state = JSON.stringify([text, machines])
        if (text === undefined || state === done) return
        await forEach(machines, 'cannot read the address of a rented machine', (machine) =>
          locate(contract, machine),
        )
        await forEach(machines, 'cannot write the list of rented machines', async (machine) => {
          if ((await read(machine, peersName)) === text) return
          await workspace.replaceOwnFile(machine.directory, peersName, text)
        })
        done = state
      }
    },
  }
}

function hasDirectories({ phase }: HostTranche): boolean {
  return phase === 'submitting' || phase === 'running'
}
