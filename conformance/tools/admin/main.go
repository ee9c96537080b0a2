// Prints the results of the admin calls that Go tools such as kafkactl and kminion make.
package main

import (
	"context"
	"fmt"
	"os"
	"sort"
	"strings"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A call gives the lines of its answer.
type call struct {
	name string
	ask  func() ([]string, error)
}

func main() {
	bootstrap := os.Getenv("BOOTSTRAP")
	for _, calls := range [][]call{saramaCalls(bootstrap), kadmCalls(bootstrap)} {
		for _, call := range calls {
			fmt.Println("$ " + call.name)
			lines, err := call.ask()
			sort.Strings(lines)
			for _, line := range lines {
				fmt.Println("  " + line)
			}
			if err != nil {
				fmt.Println("  error: " + strings.ReplaceAll(err.Error(), "\n", " "))
			}
		}
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	return value
}

// each prints every element of an answer with its fields.
func each[T any](values []T, err error) ([]string, error) {
	lines := make([]string, 0, len(values))
	for _, value := range values {
		lines = append(lines, fmt.Sprintf("%+v", value))
	}
	return lines, err
}

func saramaCalls(bootstrap string) []call {
	config := sarama.NewConfig()
	config.Version = sarama.V4_0_0_0
	admin := must(sarama.NewClusterAdmin(strings.Split(bootstrap, ","), config))
	const topic = "sarama-admin"
	return []call{
		{"sarama CreateTopic", func() ([]string, error) {
			return nil, admin.CreateTopic(topic, &sarama.TopicDetail{NumPartitions: 2, ReplicationFactor: 1}, false)
		}},
		{"sarama ListTopics", func() ([]string, error) {
			topics, err := admin.ListTopics()
			names := make([]string, 0, len(topics))
			for name, topic := range topics {
				names = append(names, fmt.Sprintf("%s %d %d", name, topic.NumPartitions, topic.ReplicationFactor))
			}
			return names, err
		}},
		{"sarama DescribeTopics", func() ([]string, error) {
			topics, err := admin.DescribeTopics([]string{topic, "no-such-topic"})
			lines := make([]string, 0, len(topics))
			for _, topic := range topics {
				lines = append(lines, fmt.Sprintf("%s %v %d partitions", topic.Name, topic.Err, len(topic.Partitions)))
			}
			return lines, err
		}},
		{"sarama ListPartitionReassignments", func() ([]string, error) {
			moves, err := admin.ListPartitionReassignments(topic, []int32{0, 1})
			return []string{fmt.Sprint(len(moves))}, err
		}},
		{"sarama AlterPartitionReassignments", func() ([]string, error) {
			brokers, _, err := admin.DescribeCluster()
			if err != nil {
				return nil, err
			}
			var all []int32
			for _, broker := range brokers {
				all = append(all, broker.ID())
			}
			return nil, admin.AlterPartitionReassignments(topic, [][]int32{all, all})
		}},
		{"sarama ElectLeaders", func() ([]string, error) {
			results, err := admin.ElectLeaders(sarama.PreferredElection, map[string][]int32{topic: {0, 1}})
			lines := []string{}
			for topic, partitions := range results {
				for partition, result := range partitions {
					lines = append(lines, fmt.Sprintf("%s-%d %v", topic, partition, result.ErrorCode))
				}
			}
			return lines, err
		}},
		{"sarama ListAcls", func() ([]string, error) {
			return each(admin.ListAcls(sarama.AclFilter{
				ResourceType: sarama.AclResourceAny, ResourcePatternTypeFilter: sarama.AclPatternAny,
				Operation: sarama.AclOperationAny, PermissionType: sarama.AclPermissionAny,
			}))
		}},
		{"sarama DescribeUserScramCredentials", func() ([]string, error) {
			users, err := admin.DescribeUserScramCredentials(nil)
			return []string{fmt.Sprint(len(users))}, err
		}},
		{"sarama DescribeClientQuotas", func() ([]string, error) {
			return each(admin.DescribeClientQuotas([]sarama.QuotaFilterComponent{
				{EntityType: sarama.QuotaEntityUser, MatchType: sarama.QuotaMatchAny},
			}, false))
		}},
		{"sarama DescribeLogDirs", func() ([]string, error) {
			_, controller, err := admin.DescribeCluster()
			if err != nil {
				return nil, err
			}
			dirs, err := admin.DescribeLogDirs([]int32{controller})
			return []string{fmt.Sprint(len(dirs))}, err
		}},
		{"sarama ListConsumerGroups", func() ([]string, error) {
			groups, err := admin.ListConsumerGroups()
			return []string{fmt.Sprint(len(groups))}, err
		}},
		{"sarama DeleteTopic", func() ([]string, error) { return nil, admin.DeleteTopic(topic) }},
	}
}

func kadmCalls(bootstrap string) []call {
	client := must(kgo.NewClient(kgo.SeedBrokers(strings.Split(bootstrap, ",")...)))
	admin := kadm.NewClient(client)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	_ = cancel // the process ends with its calls
	const topic = "kadm-admin"
	return []call{
		{"kadm CreateTopic", func() ([]string, error) {
			made, err := admin.CreateTopic(ctx, 2, 1, nil, topic)
			return []string{fmt.Sprint(made.NumPartitions, made.ReplicationFactor)}, err
		}},
		{"kadm ListTopics", func() ([]string, error) {
			topics, err := admin.ListTopicsWithInternal(ctx)
			// Kafka's Metadata shows a new topic a moment after it is created.
			for err == nil && !topics.Has(topic) {
				time.Sleep(100 * time.Millisecond)
				topics, err = admin.ListTopicsWithInternal(ctx)
			}
			return topics.Names(), err
		}},
		{"kadm BrokerMetadata", func() ([]string, error) {
			metadata, err := admin.BrokerMetadata(ctx)
			return []string{fmt.Sprint(len(metadata.Brokers), metadata.Controller)}, err
		}},
		{"kadm DescribeACLs", func() ([]string, error) {
			_, err := admin.DescribeACLs(ctx, kadm.NewACLs().AnyResource().Allow().AllowHosts().Operations())
			return nil, err
		}},
		{"kadm ListPartitionReassignments", func() ([]string, error) {
			moves, err := admin.ListPartitionReassignments(ctx, nil)
			return []string{fmt.Sprint(len(moves))}, err
		}},
		{"kadm ElectLeaders", func() ([]string, error) {
			results, err := admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, nil)
			return []string{fmt.Sprint(len(results))}, err
		}},
		{"kadm DescribeUserSCRAMs", func() ([]string, error) {
			users, err := admin.DescribeUserSCRAMs(ctx)
			return []string{fmt.Sprint(len(users))}, err
		}},
		{"kadm DescribeClientQuotas", func() ([]string, error) {
			return each(admin.DescribeClientQuotas(ctx, false, []kadm.DescribeClientQuotaComponent{}))
		}},
		{"kadm ApiVersions", func() ([]string, error) {
			versions, err := admin.ApiVersions(ctx)
			lines := []string{}
			versions.Each(func(one kadm.BrokerApiVersions) {
				one.EachKeySorted(func(key, low, high int16) { lines = append(lines, fmt.Sprintf("%03d %d-%d", key, low, high)) })
			})
			return lines, err
		}},
		{"kadm DeleteTopics", func() ([]string, error) {
			deleted, err := admin.DeleteTopics(ctx, topic, "no-such-topic")
			lines := []string{}
			for _, one := range deleted.Sorted() {
				lines = append(lines, fmt.Sprint(one.Topic, " ", one.Err))
			}
			return lines, err
		}},
	}
}
