"""The requests of one round."""

import io
from datetime import UTC, datetime, timedelta
from typing import Any
from uuid import UUID

from checks import CheckFailed
from growth.client import Client
from kio.records.schema import NewRecordBatch, Record
from kio.records.writers import write_batch
from kio.schema.add_offsets_to_txn.v3 import AddOffsetsToTxnRequest
from kio.schema.add_partitions_to_txn.v3 import request as add_partitions
from kio.schema.api_versions.v3 import ApiVersionsRequest
from kio.schema.consumer_group_heartbeat.v1 import ConsumerGroupHeartbeatRequest
from kio.schema.create_topics.v7 import request as create_topics
from kio.schema.delete_topics.v5 import DeleteTopicsRequest
from kio.schema.end_txn.v3 import EndTxnRequest
from kio.schema.fetch.v12 import request as fetch
from kio.schema.incremental_alter_configs.v1 import request as alter
from kio.schema.init_producer_id.v4 import InitProducerIdRequest
from kio.schema.join_group.v3 import request as join_group
from kio.schema.leave_group.v2 import LeaveGroupRequest
from kio.schema.produce.v9 import request as produce
from kio.schema.share_acknowledge.v1 import ShareAcknowledgeRequest
from kio.schema.share_fetch.v1 import request as share_fetch
from kio.schema.share_group_heartbeat.v1 import ShareGroupHeartbeatRequest
from kio.schema.streams_group_heartbeat.v0 import request as streams
from kio.schema.sync_group.v3 import SyncGroupRequest
from kio.schema.txn_offset_commit.v3 import request as commit

# This topic is never deleted, so its producers have to expire.
LASTING_TOPIC = "lasting"
EXPIRATION_MS = 5000
EXPIRATION = timedelta(milliseconds=EXPIRATION_MS)
PATIENCE = timedelta(minutes=1)
FIRST_EPOCH, FINAL_EPOCH = 0, -1
TRANSACTIONAL_ATTRIBUTE = 0x10
GROUP_RESOURCE = 32
SET, DELETE = 0, 1


def create_topic(client: Client, name: str) -> UUID:
    topic = create_topics.CreatableTopic(name=name, num_partitions=1, replication_factor=1, assignments=(), configs=())
    return client.call(create_topics.CreateTopicsRequest(topics=(topic,))).topics[0].topic_id


class Round:
    """The client id is also the name of the round's topic, transactional id and group members."""

    def __init__(self, client: Client, number: int) -> None:
        self.client, self.name = client, client.client_id
        self.leaves_properly = number % 2 == 0
        self.commits = number % 4 < 2
        self.epochs = (FIRST_EPOCH, FINAL_EPOCH) if self.leaves_properly else (FIRST_EPOCH,)

    def play(self) -> None:
        self.client.call(ApiVersionsRequest(client_software_name=self.name, client_software_version="1"))
        topic_id = create_topic(self.client, self.name)
        self.produce(self.init_producer(None), None)
        self.transactions()
        self.fetch()
        self.classic_group()
        self.consumer_group()
        self.configure_share_group(SET)
        self.share_group(topic_id)
        self.configure_share_group(DELETE)
        self.streams_group()
        self.client.call(DeleteTopicsRequest(topic_names=(self.name,), timeout=PATIENCE))

    def init_producer(self, transactional_id: str | None) -> dict[str, int]:
        request = InitProducerIdRequest(transactional_id=transactional_id, transaction_timeout=EXPIRATION)
        response = self.client.call(request)
        return {"producer_id": response.producer_id, "producer_epoch": response.producer_epoch}

    def produce(self, producer: dict[str, int], transactional_id: str | None, sequence: int = 0) -> None:
        record = Record(attributes=0, timestamp=datetime.now(UTC), offset=0, key=None, value=b"value", headers=())
        attributes = TRANSACTIONAL_ATTRIBUTE if transactional_id else 0
        batch = io.BytesIO()
        write_batch(batch, NewRecordBatch(**producer, base_sequence=sequence, records=(record,), attributes=attributes))
        data = (produce.PartitionProduceData(index=0, records=batch.getvalue()),)
        topics = [produce.TopicProduceData(name=name, partition_data=data) for name in (self.name, LASTING_TOPIC)]
        self.client.call(
            produce.ProduceRequest(transactional_id=transactional_id, acks=-1, timeout=PATIENCE, topic_data=topics)
        )

    def transactions(self) -> None:
        producer = self.init_producer(self.name)
        self.open_transaction(producer, sequence=0)
        self.client.call(EndTxnRequest(transactional_id=self.name, **producer, committed=self.commits))
        if not self.leaves_properly:
            self.open_transaction(producer, sequence=1)

    def open_transaction(self, producer: dict[str, int], sequence: int) -> None:
        names = (self.name, LASTING_TOPIC)
        request = add_partitions.AddPartitionsToTxnRequest(
            v3_and_below_transactional_id=self.name,
            v3_and_below_producer_id=producer["producer_id"],
            v3_and_below_producer_epoch=producer["producer_epoch"],
            v3_and_below_topics=[add_partitions.AddPartitionsToTxnTopic(name=name, partitions=(0,)) for name in names],
        )
        self.client.call(request)
        self.produce(producer, self.name, sequence)

        ids: dict[str, Any] = {"transactional_id": self.name, "group_id": f"{self.name}-classic", **producer}
        self.client.call(AddOffsetsToTxnRequest(**ids))
        offset = commit.TxnOffsetCommitRequestPartition(partition_index=0, committed_offset=1, committed_metadata="")
        topic = commit.TxnOffsetCommitRequestTopic(name=self.name, partitions=(offset,))
        self.client.call(commit.TxnOffsetCommitRequest(**ids, topics=(topic,)))

    def fetch(self) -> None:
        partition = fetch.FetchPartition(partition=0, fetch_offset=0, partition_max_bytes=1 << 20)
        session_id = 0
        for epoch in self.epochs:
            request = fetch.FetchRequest(
                max_wait=PATIENCE,
                min_bytes=1,
                session_id=session_id,
                session_epoch=epoch,
                topics=(fetch.FetchTopic(topic=self.name, partitions=(partition,)),),
                forgotten_topics_data=(),
            )
            session_id = self.client.call(request).session_id

    def classic_group(self) -> None:
        group = f"{self.name}-classic"
        request = join_group.JoinGroupRequest(
            group_id=group,
            session_timeout=EXPIRATION,
            rebalance_timeout=PATIENCE,
            member_id="",
            protocol_type="consumer",
            protocols=(join_group.JoinGroupRequestProtocol(name="range", metadata=b""),),
        )
        joined = self.client.call(request)
        member = {"group_id": group, "member_id": joined.member_id}
        self.client.call(SyncGroupRequest(**member, generation_id=joined.generation_id, assignments=()))
        if self.leaves_properly:
            self.client.call(LeaveGroupRequest(**member))

    def consumer_group(self) -> None:
        for epoch in self.epochs:
            request = ConsumerGroupHeartbeatRequest(
                group_id=f"{self.name}-consumer",
                member_id=self.name,
                member_epoch=epoch,
                rebalance_timeout=PATIENCE,
                subscribed_topic_names=(self.name,),
                topic_partitions=(),
            )
            self.client.call(request)

    def configure_share_group(self, operation: int) -> None:
        config = alter.AlterableConfig(name="share.auto.offset.reset", config_operation=operation, value="earliest")
        group = f"{self.name}-share"
        resource = alter.AlterConfigsResource(resource_type=GROUP_RESOURCE, resource_name=group, configs=(config,))
        self.client.call(alter.IncrementalAlterConfigsRequest(resources=(resource,), validate_only=False))

    def share_group(self, topic_id: UUID) -> None:
        member = {"group_id": f"{self.name}-share", "member_id": self.name}
        self.client.call(
            ShareGroupHeartbeatRequest(**member, member_epoch=FIRST_EPOCH, subscribed_topic_names=(self.name,))
        )
        partition = share_fetch.FetchPartition(partition_index=0, acknowledgement_batches=())
        request = share_fetch.ShareFetchRequest(
            **member,
            share_session_epoch=FIRST_EPOCH,
            max_wait=PATIENCE,
            min_bytes=1,
            max_records=10,
            batch_size=10,
            topics=(share_fetch.FetchTopic(topic_id=topic_id, partitions=(partition,)),),
            forgotten_topics_data=(),
        )
        if not self.client.call(request).responses[0].partitions[0].acquired_records:
            raise CheckFailed(f"the share group of {self.name} got no records")
        if self.leaves_properly:
            self.client.call(ShareAcknowledgeRequest(**member, share_session_epoch=FINAL_EPOCH, topics=()))
            self.client.call(ShareGroupHeartbeatRequest(**member, member_epoch=FINAL_EPOCH))

    def streams_group(self) -> None:
        subtopology = streams.Subtopology(
            subtopology_id="0",
            source_topics=(self.name,),
            state_changelog_topics=(),
            repartition_source_topics=(),
            copartition_groups=(),
        )
        for epoch in self.epochs:
            request = streams.StreamsGroupHeartbeatRequest(
                group_id=f"{self.name}-streams",
                member_id=self.name,
                member_epoch=epoch,
                endpoint_information_epoch=0,
                rebalance_timeout=PATIENCE,
                topology=streams.Topology(epoch=0, subtopologies=(subtopology,)) if epoch == FIRST_EPOCH else None,
                active_tasks=(),
                standby_tasks=(),
                warmup_tasks=(),
                process_id=self.name,
                client_tags=None,
                task_offsets=None,
                task_end_offsets=None,
            )
            self.client.call(request)
