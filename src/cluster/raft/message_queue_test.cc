#include "cluster/raft/message_queue.h"

#include <gtest/gtest.h>

#include "base/random.h"

namespace vectron::cluster {
namespace {

using consensus::GroupMessage;

GroupMessage Message(uint64_t group, size_t bytes, bool is_high_priority = false) {
  return {GroupId(group), std::string(bytes, static_cast<char>('a' + group)), is_high_priority};
}

// Passes all queued frames to `reader` and returns the reassembled messages.
std::vector<GroupMessage> Drain(MessageQueue* queue, FrameReader* reader) {
  std::vector<GroupMessage> received;
  MessageFrame frame;
  while (queue->PopFrame(&frame)) {
    StatusOr<std::vector<GroupMessage>> messages = reader->Reassemble(std::exchange(frame, {}));
    EXPECT_TRUE(messages.ok()) << messages.status();
    for (GroupMessage& message : *messages) received.push_back(std::move(message));
  }
  return received;
}

TEST(MessageQueueTest, MessagesOfAnySizeArriveInOrder) {
  MessageQueue queue({});
  FrameReader reader(64 << 20);
  Random random(1);
  for (int round = 0; round < 20; ++round) {
    std::vector<GroupMessage> sent;
    for (uint64_t i = 1; i <= 50; ++i) {
      const size_t bytes = random.Below(10) == 0 ? random.Below(1 << 20) : random.Below(40'000);
      sent.push_back(Message(i, bytes));
    }
    EXPECT_EQ(queue.Push(sent).dropped_count, 0u);
    const std::vector<GroupMessage> received = Drain(&queue, &reader);
    ASSERT_EQ(received.size(), sent.size());
    for (size_t i = 0; i < sent.size(); ++i) {
      EXPECT_EQ(received[i].group, sent[i].group);
      EXPECT_TRUE(received[i].bytes == sent[i].bytes);
    }
  }
}

TEST(MessageQueueTest, DropsRetransmissionWhileOriginalIsQueued) {
  MessageQueue queue({});
  FrameReader reader(64 << 20);
  const GroupMessage append = Message(1, 1 << 20);
  EXPECT_EQ(queue.Push({append, Message(2, 1 << 20), append}).dropped_count, 1u);
  EXPECT_EQ(Drain(&queue, &reader).size(), 2u);
  EXPECT_EQ(queue.Push({append}).dropped_count, 0u);
}

TEST(MessageQueueTest, HighPriorityMessageOvertakesRestOfLargeMessage) {
  MessageQueue queue({});
  FrameReader reader(64 << 20);
  queue.Push({Message(1, 10 << 20)});
  MessageFrame frame;
  ASSERT_TRUE(queue.PopFrame(&frame));
  EXPECT_TRUE(reader.Reassemble(std::exchange(frame, {}))->empty());
  queue.Push({Message(2, 10), Message(3, 10, /*is_high_priority=*/true)});
  ASSERT_TRUE(queue.PopFrame(&frame));
  const auto first = reader.Reassemble(std::exchange(frame, {}));
  ASSERT_EQ(first->size(), 1u);
  EXPECT_EQ((*first)[0].group, GroupId(3));
  const auto rest = Drain(&queue, &reader);
  ASSERT_EQ(rest.size(), 2u);
  EXPECT_EQ(rest[0].bytes.size(), size_t{10 << 20});
}

TEST(MessageQueueTest, FullQueueDropsNewMessagesButFavorsSmallOnes) {
  MessageQueue queue({.bytes_max = 10'000, .count_max = 100});
  // An empty queue accepts one message even if it exceeds bytes_max.
  EXPECT_EQ(queue.Push({Message(1, 1 << 20)}).dropped_count, 0u);
  EXPECT_EQ(queue.Push({Message(2, 5'000)}).dropped_count, 1u);
  queue.Close();  // Discards the queued message.
  queue.Open();
  EXPECT_EQ(queue.Push({Message(1, 5'000), Message(2, 5'000), Message(3, 10)}).dropped_count, 1u);
  FrameReader reader(1 << 20);
  const auto received = Drain(&queue, &reader);
  ASSERT_EQ(received.size(), 2u);
  EXPECT_EQ(received[0].group, GroupId(1));
  EXPECT_EQ(received[1].group, GroupId(3));
  // Small messages may fill the queue to twice count_max.
  EXPECT_EQ(queue.Push(std::vector<GroupMessage>(300, Message(1, 0))).dropped_count, 100u);
  // The queue drops a message above message_bytes_max, because the receiver would reject it and
  // close the stream.
  MessageQueue size_limited({.message_bytes_max = 100});
  EXPECT_EQ(size_limited.Push({Message(1, 101), Message(1, 100)}).dropped_count, 1u);
}

TEST(MessageQueueTest, PushReportsWhenConsumerMustWake) {
  MessageQueue queue({});
  EXPECT_FALSE(queue.Push({Message(1, 1)}).wake_consumer);
  MessageFrame frame;
  EXPECT_TRUE(queue.PopFrame(&frame));
  EXPECT_FALSE(queue.PopFrame(&frame));
  EXPECT_TRUE(queue.Push({Message(1, 1)}).wake_consumer);
  EXPECT_FALSE(queue.Push({Message(1, 1)}).wake_consumer);
  queue.Close();
  EXPECT_EQ(queue.Push({Message(1, 1)}).dropped_count, 1u);
}

TEST(FrameReaderTest, RejectsInvalidFrames) {
  const auto accepts = [](std::vector<MessageFrame> frames) {
    FrameReader reader(100);
    for (MessageFrame& frame : frames) {
      if (!reader.Reassemble(std::move(frame)).ok()) return false;
    }
    return true;
  };
  // A frame is {complete messages, optional Part}. A Part is one fragment of a large message:
  // {group, bytes, number of bytes in later fragments}.
  using Part = MessageFrame::Part;
  EXPECT_TRUE(accepts({{{}, Part{GroupId(1), "ab", 2}}, {{}, Part{GroupId(1), "cd", 0}}}));
  EXPECT_TRUE(accepts({{{{consensus::kHostGroup, "x"}}, {}}}));
  EXPECT_FALSE(accepts({{{{GroupId(1), std::string(101, 'x')}}, {}}}));
  EXPECT_FALSE(accepts({{{}, Part{GroupId(1), "ab", 99}}}));
  EXPECT_FALSE(accepts({{{}, Part{GroupId(1), "ab", ~uint64_t{0}}}}));
  EXPECT_FALSE(accepts({{{}, Part{GroupId(1), "", 5}}}));
  EXPECT_FALSE(accepts({{{}, Part{GroupId(1), "ab", 2}}, {{}, Part{GroupId(2), "cd", 0}}}));
  EXPECT_FALSE(accepts({{{}, Part{GroupId(1), "ab", 2}}, {{}, Part{GroupId(1), "cd", 1}}}));
}

}  // namespace
}  // namespace vectron::cluster
