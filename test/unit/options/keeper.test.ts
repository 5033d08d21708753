import { expect, test, vi } from 'vitest'
import type { EnsembleId } from '../../../src/base/ids.ts'
import type { KeeperOpenOptions } from '../../../src/keeper/api.ts'
import type { GroupOptions } from '../../../src/keeper/joining/groups.ts'
import { type InvitationOptions, invite, writeInvitation } from '../../../src/keeper/joining/invitation.ts'
import { Keeper } from '../../../src/keeper/keeper.ts'
import { about, testOptions } from './table.ts'

const id = '0123456789abcdef0123456789abcdef' as EnsembleId
const INVITATION = { ensemble: 'e', id, role: 'member', secret: null, signaling: [] } as const

// In Node these calls reject with Unsupported, after they have checked the options.
testOptions<null>(
  {
    KeeperOpenOptions: about<KeeperOpenOptions, null>(
      {
        ensemble: 'text',
        server: 'text',
        role: 'choice',
        device: 'text',
        sessionTimeout: 'number',
        voters: 'number',
        handoverAfterHidden: 'number',
        keepVote: 'flag',
        create: 'choice',
        persist: 'flag',
        signal: 'signal',
        onNotice: 'function',
        onProgress: 'function',
        onCopy: 'function',
        signaling: 'list',
        secret: 'text',
        iceServers: 'list',
        iceTransportPolicy: 'choice',
        worker: 'function',
      },
      {
        'Keeper.open': (options) => Keeper.open(options),
        'Keeper.forget': (options) => Keeper.forget(options),
        'Keeper.recover': (options: KeeperOpenOptions) => Keeper.recover({ ...options, force: true }),
      },
      { needed: { ensemble: 'e' } },
    ),
    // The other options are passed on to `open` or `join`.
    GroupOptions: about<Omit<GroupOptions, keyof KeeperOpenOptions>, null>(
      { name: 'text', onInvitation: 'function' },
      { 'Keeper.openGroup': (options) => Keeper.openGroup(options) },
      { needed: { name: 'notes', onInvitation: () => false } },
    ),
    InvitationOptions: about<InvitationOptions, null>(
      { page: 'text', role: 'choice', server: 'text' },
      {
        'keeper.invitation': (options) =>
          invite({ invitation: async (role) => ({ ...INVITATION, role }) }, options, undefined),
      },
    ),
  },
  async (call) => call(null),
)

test('options that released programs may pass where they have no effect are named in a warning', async () => {
  const warn = vi.spyOn(console, 'warn').mockImplementation(() => undefined)
  try {
    const invitation = writeInvitation(INVITATION)
    const unused: object = { secret: 'x', create: 'always', server: 'no address' }
    await expect(Keeper.join(invitation, unused)).rejects.toMatchObject({ code: 'Unsupported' })
    const forced: KeeperOpenOptions & { force: true } = { ensemble: 'e', force: true }
    await expect(Keeper.open(forced)).rejects.toMatchObject({ code: 'Unsupported' })
    const said = warn.mock.calls.map(([text]) => String(text))
    expect(said.map((text) => /option (\w+) has no effect/.exec(text)?.[1])).toEqual([
      'secret',
      'create',
      'server',
      'force',
    ])
  } finally {
    warn.mockRestore()
  }
})
