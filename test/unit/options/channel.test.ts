import { Channel, type PostOptions } from '../../../src/keeper/channels/channel.ts'
import { about, testOptions } from './table.ts'

testOptions<Channel>(
  {
    PostOptions: about<PostOptions, Channel>(
      { to: 'session' },
      { 'channel.postMessage': (options, channel) => channel.postMessage('x', options) },
    ),
  },
  async (call) => call(new Channel('room', () => new Promise(() => undefined))),
)
